"""A seller sends usage for its own services, and sees its own sales."""

from datetime import datetime, timezone
from decimal import Decimal
from unittest import mock

import tools
from market import BUYERS, SELLERS, MarketTest

HOUR = datetime(2026, 10, 5, 12, tzinfo=timezone.utc)
X509_V_FLAG_NO_CHECK_TIME = 0x200000


class SellerAccessTest(MarketTest):
    def setUp(self):
        super().setUp()
        self.shop.open(f"{BUYERS}---\n{SELLERS}")
        self.shop.add_buyer("acme")
        self.shop.add("birch", "shop")
        self.tokens = {}
        for service in ("db", "cdn"):
            self.shop.add(f"{service}co", "sellers")
            self.tokens[service] = self.shop.json(f"token create {service} --role producer --service {service}")["text"]

    def used(self, customer="acme"):
        counters = self.shop.request(f"GET /v1/customers/{customer}/counters?cycle=2026-10")["counters"]
        return {own["service"]: Decimal(own["quantity"]) for own in counters}

    def metering(self, token):
        return tools.module("boto3").client(
            "meteringmarketplace",
            endpoint_url=f"https://{self.shop.address}/v1/aws-marketplace",
            region_name="us-east-1",
            aws_access_key_id="-",
            aws_secret_access_key="-",
            aws_session_token=token,
            verify=self.shop.write("authority.pem", self.shop.run("authority")),
            config=tools.module("botocore.config").Config(proxies={}),
        )

    def ignore_certificate_dates(self):
        """The certificate is dated by the shop's clock, which boto3 does not share. Issuer and name are still checked."""
        session = tools.module("botocore.httpsession")
        create_context = session.create_urllib3_context

        def create_undated_context(*arguments, **options):
            context = create_context(*arguments, **options)
            context.verify_flags |= X509_V_FLAG_NO_CHECK_TIME
            return context

        self.enterContext(mock.patch.object(session, "create_urllib3_context", create_undated_context))

    def test_boto3_meters_each_hour_once(self):
        self.ignore_certificate_dates()

        def record(**fields):
            return {"Timestamp": HOUR, "CustomerIdentifier": "acme", "Dimension": "queries", "Quantity": 4} | fields

        def statuses(records, product="db", token=self.tokens["db"]):
            try:
                reply = self.metering(token).batch_meter_usage(ProductCode=product, UsageRecords=records)
            except tools.module("botocore.exceptions").ClientError as error:
                return error.response["Error"]["Code"]
            self.assertEqual(reply["UnprocessedRecords"], [])
            return [result["Status"] for result in reply["Results"]]

        records = [record(Timestamp=HOUR.timestamp() - 3600 * hour) for hour in range(25)]
        self.assertEqual([statuses(records), statuses(records)], [["Success"] * 25] * 2)
        self.assertEqual(statuses([record(Timestamp=HOUR.replace(minute=30), Quantity=9)]), ["DuplicateRecord"])
        self.assertEqual(statuses([record(Timestamp=HOUR.replace(minute=30))]), ["Success"])
        strangers = [record(CustomerIdentifier=name) for name in ("birch", "nobody")]
        self.assertEqual(statuses(strangers), ["CustomerNotSubscribed"] * 2)
        fresh = record(Timestamp=HOUR.replace(hour=20))
        self.assertEqual(statuses([fresh], token=self.tokens["cdn"]), "InvalidProductCodeException")
        self.assertEqual(statuses([fresh], token="rk_wrong"), "UnrecognizedClientException")
        self.assertEqual(statuses([fresh, record(Dimension="querys")]), "InvalidUsageDimensionException")
        self.assertEqual(statuses([fresh, record(Timestamp=HOUR.replace(year=2030))]), "TimestampOutOfBoundsException")
        self.assertEqual(statuses([*records, fresh]), "ValidationException")
        self.assertEqual((self.used(), self.used("birch")), ({"db": 100}, {}))

    def test_decimal_quantities_count_once_for_each_licence(self):
        self.ignore_certificate_dates()
        self.shop.add_buyer("111122223333")

        def send(*records, token=self.tokens["db"]):
            common = {"Timestamp": HOUR.replace(minute=10), "CustomerAWSAccountId": "111122223333"}
            records = [common | {"Dimension": "queries"} | record for record in records]
            try:
                reply = self.metering(token).batch_meter_usage(UsageRecords=records)
            except tools.module("botocore.exceptions").ClientError as error:
                return error.response["Error"]["Code"]
            return [result["Status"] for result in reply["Results"]]

        first, second, third = ({"LicenseArn": f"arn:aws:license-manager::1:license:l-{n}"} for n in range(3))
        self.assertEqual(send(first | {"QuantityAsDecimal": "17.5"}, second | {"Quantity": 3}), ["Success"] * 2)
        repeats = [second | {"QuantityAsDecimal": "3.00", "Timestamp": HOUR}, first | {"QuantityAsDecimal": "17.6"}]
        self.assertEqual(send(*repeats), ["Success", "DuplicateRecord"])

        # The meter keeps two decimals.
        self.assertEqual(send(third | {"Quantity": 1}, first | {"QuantityAsDecimal": "0.001"}), "ValidationException")
        self.assertEqual(send(third | {"Quantity": 1}, {"Quantity": 1}), "InvalidProductCodeException")
        self.assertEqual(send(third | {"Quantity": 1}, token=self.tokens["cdn"]), "InvalidUsageDimensionException")
        self.assertEqual(self.used("111122223333"), {"db": Decimal("20.5")})

        shared = BUYERS.replace("meters:", "meters:\n  - { id: lookups, service: cdn, usage_type: queries }")
        self.shop.apply(shared.replace("2026-01", "2026-10"))
        wide = self.shop.json("token create wide --role producer")["text"]
        self.assertEqual(send(third | {"Quantity": 1}, token=wide), "InvalidLicenseException")

    def test_a_token_sends_only_its_own_service_by_any_route(self):
        shop, token = self.shop, self.tokens["cdn"]

        def send(token, **fields):
            row = {"id": "1", "account": "acme", "quantity": "5", "start": "2026-10-05T00:00:00Z"} | fields
            event = {
                "specversion": "1.0",
                "id": "2",
                "source": "shared",
                "type": row["usage_type"],
                "time": row["start"],
            }
            answers = [
                shop.call("POST /v1/usage", token, {"producer": "shared", "rows": [row]}),
                shop.call("POST /v1/events", token, event | {"subject": row["account"], "data": {"quantity": 5}}),
            ]
            return [str(answer) for answer in answers]

        for answer in send(token, service="db", usage_type="queries") + send(token, service="api", usage_type="calls"):
            self.assertIn("may send usage only for service cdn", answer)
        self.assertNotIn("queries", send(token, service="cdn", usage_type="typo")[1])
        for options in ("wide --service '*'", "unrestricted"):
            wide = shop.json(f"token create {options} --role producer")["text"]
            for answer in send(wide, account="cdnco", service="marketplace", usage_type="proceeds"):
                self.assertIn("Reckoner counts them when buyers pay", answer)
        self.assertEqual((self.used(), self.used("cdnco")), ({}, {}))

        # Both sellers use the same ids.
        send(token, service="cdn", usage_type="hits")
        send(self.tokens["db"], service="db", usage_type="queries")
        self.assertEqual(self.used(), {"cdn": 10, "db": 10})
        table = shop.write(
            "usage.csv", "id,account,service,usage_type,quantity,start\n3,acme,db,queries,1,2026-10-05\n"
        )
        shop.environment["RECKONER_TOKEN"] = token
        self.assertIn("FORBIDDEN", shop.attempt(f"usage push -f {table}").stderr)
        del shop.environment["RECKONER_TOKEN"]

        for path in ("customers", "customers/acme/bills", "customers/dbco/sales", "catalogues"):
            self.assertEqual(shop.call(f"GET /v1/{path}", token)[0], 403, path)
        self.assertIn("only the `producer` role", shop.attempt("token create x --role reader --service db").stderr)

    def test_a_sellers_link_shows_only_its_own_sales(self):
        self.shop.use("acme", db=10, cdn=20, api=30)
        self.shop.receive("acme", self.shop.close("acme"))
        token = self.shop.request("POST /v1/customers/dbco/links", {})["path"].split("#")[1]
        sales, page = [], ""
        while page is not None:
            reply = self.shop.request(f"GET /v1/customers/dbco/sales?page_token={page}", token=token)
            sales, page = sales + reply["sales"], reply["next_page_token"] or None
        self.assertEqual([(own["buyer"], own["service"], own["collected"]) for own in sales], [("acme", "db", "10.00")])
        for path in ("cdnco/sales", "cdnco/bills", "acme/bills", "acme/agreements"):
            self.assertIn(self.shop.call(f"GET /v1/customers/{path}", token)[0], (403, 404), path)
