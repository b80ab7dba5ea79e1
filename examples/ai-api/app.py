"""An AI API with plans and prepaid credits. Reckoner holds all of its billing state.

Run it with `flask --app app run`. It needs RECKONER_URL, RECKONER_TOKEN, APP_SECRET and WEBHOOK_SECRET.
"""

import os
from typing import Any

from flask import Flask, abort, g, request
from itsdangerous import BadSignature, URLSafeSerializer
from reckoner import Denied, InvalidWebhook, Reckoner, ReckonerError, verify_webhook

Json = dict[str, Any]

app = Flask(__name__)
billing = Reckoner(producer="ai-api")
# An API key is a signed pair of a user and a key name, so the application needs no database.
keys = URLSafeSerializer(os.environ["APP_SECRET"])

NOTICES = {
    "subscription.renewed": "Your {plan} plan has renewed.",
    "payment.received": "We received {amount} {currency}. Thank you.",
    "payment.refused": "Your card was declined. Please save another one.",
    "payer.step": "Your account is now {step}.",
    "signal.raised": "You have {seen} {currency} of credit left.",
}


@app.before_request
def authenticate() -> None:
    if request.endpoint not in ("sign_up", "list_plans", "receive_webhook"):
        try:
            user, g.key_name = keys.loads(request.headers.get("x-api-key", ""))
        except BadSignature:
            abort(401)
        g.customer = billing.customer(user)


@app.post("/signup")
def sign_up() -> Json:
    # A real product would take the user from its login, and not hand out a key for any name.
    form = request.get_json()
    billing.signup(form["user"], name=form["name"], email=form["email"], plan="free")
    return {"api_key": keys.dumps([form["user"], "default"])}


@app.post("/keys/<name>")
def create_key(name: str) -> Json:
    return {"api_key": keys.dumps([g.customer.id, name])}


@app.post("/card")
def save_card() -> Json:
    return {"url": g.customer.checkout(return_url=request.host_url).url}


@app.get("/plans")
def list_plans() -> Json:
    return {plan.name: plan.document for plan in billing.plans()}


@app.post("/plan/<name>")
def change_plan(name: str) -> Json:
    """An upgrade starts when the card has paid for it. A downgrade waits for the end of the paid month."""
    quote = g.customer.change_subscription(name, dry_run=True)
    if "preview" not in request.args:
        quote = g.customer.change_subscription(name, expect=quote.due, after_payment=quote.due > 0)
    return {"state": quote.verdict, "due": quote.due, "from": quote.effective}


@app.post("/credits/<int:amount>")
def buy_credits(amount: int) -> Json:
    order = g.customer.top_up(amount, id=request.headers["idempotency-key"], after_payment=True)
    return {"state": order.verdict}


@app.get("/account")
def show_account() -> Json:
    account = g.customer.entitlements()
    credit = sum(row.left for row in account.allowances if row.kind == "prepayment")
    return {"plan": account.plans[0].plan, "features": account.features, "credit": credit}


@app.get("/billing")
def open_billing_page() -> Json:
    """Reckoner's own page has the invoices and the cost by day, and can do all of the above."""
    return {"url": g.customer.link(allow=["credits", "plans", "cancel", "address"])}


@app.post("/complete")
def complete() -> Json:
    """Holds the most that the request can cost, and then bills what it has used."""
    form = request.get_json()
    model, tokens = form["model"], len(form["prompt"].split())
    most = {"input": tokens, "cached": tokens, "output": form["max_tokens"]}
    with billing.authorize(most, g.customer.id, feature=model, model=model, api_key=g.key_name) as hold:
        text, used = generate(form["prompt"], form["max_tokens"])
        hold.quantities.update(used)
    return {"text": text, "usage": used}


def generate(prompt: str, max_tokens: int) -> tuple[str, dict[str, int]]:
    """Stands in for the model. It finds half of the prompt in its cache, and uses half of the allowed output."""
    tokens = len(prompt.split())
    return "Hello.", {"input": tokens - tokens // 2, "cached": tokens // 2, "output": max_tokens // 2}


@app.post("/webhooks")
def receive_webhook() -> Json:
    event = verify_webhook(os.environ["WEBHOOK_SECRET"], request.headers, request.get_data())
    if event.type == "grant.changed" and event.data["action"] == "top_up":
        billing.customer(event.data["customer"]).set_low_balance_alert(2)
    if event.type in NOTICES:
        notify(event.data["customer"], NOTICES[event.type].format(**event.data))
    return {}


def notify(user: str, text: str) -> None:
    """Stands in for an email or a banner."""
    print(f"to {user}: {text}")


@app.errorhandler(Denied)
def deny(error: Denied) -> tuple[Json, int]:
    return {"error": error.reason}, 403 if error.reason == "feature" else 402


@app.errorhandler(ReckonerError)
def reject(error: ReckonerError) -> tuple[Json, int]:
    return {"error": error.reason, "detail": error.detail}, error.status


@app.errorhandler(InvalidWebhook)
def reject_webhook(error: InvalidWebhook) -> tuple[Json, int]:
    return {"error": str(error)}, 400
