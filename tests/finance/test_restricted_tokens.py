"""A token that is restricted to one customer cannot take the account names of others."""

from clock_node import ClockTest


class AccountNamesTest(ClockTest):
    def restrict(self) -> None:
        self.request("PUT /v1/customers/acme", {"catalogue": "ai", "accounts": [{"id": "123456"}]})
        self.token = self.node.json("token create tenant --role billing --customer acme,team-*")["text"]

    def add(self, name: str) -> int:
        return self.send("POST /v1/customers/acme/accounts", {"id": name})[0]

    def test_new_accounts_need_a_name_within_the_reach_of_the_token(self) -> None:
        self.restrict()
        self.assertEqual([self.add(name) for name in ["acme-web", "acme.eu", "team-1"]], [201] * 3)
        self.assertEqual([self.add(name) for name in ["globex", "globex-web", "acmecorp"]], [422] * 3)
        for fields in [{"accounts": [{"id": "globex"}]}, {"payers": ["acme", "globex"]}]:
            status, problem, _ = self.send("PUT /v1/customers/acme", fields)
            self.assertEqual(status, 422)
            self.assertIn("cannot take the account name 'globex'", problem["detail"])

        # An account that the customer already has stays, whatever its name.
        self.request("PUT /v1/customers/acme", {"accounts": [{"id": "123456"}, {"id": "acme-web"}]})
        self.node.run("customers create globex")
