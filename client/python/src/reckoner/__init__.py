"""Sign customers up with Reckoner, send their usage, and read their invoices."""

from ._api import (
    AddAccountReply,
    Bill,
    BillSummary,
    CustomerProfile,
    EndCustomerReply,
    GrantReply,
    Hierarchy,
    RemovalReply,
    SubscriptionPhase,
    SubscriptionReply,
    SubscriptionSummary,
)
from .authorization import Authorization, Denied
from .client import AsyncReckoner, Reckoner
from .customer import Customer, Estimate
from .errors import BufferFull, ReckonerError, Refusal, Unavailable
from .webhook import InvalidWebhook, Webhook, verify_webhook

__all__ = [
    "AddAccountReply",
    "AsyncReckoner",
    "Authorization",
    "Bill",
    "BillSummary",
    "BufferFull",
    "Customer",
    "CustomerProfile",
    "Denied",
    "EndCustomerReply",
    "Estimate",
    "GrantReply",
    "Hierarchy",
    "InvalidWebhook",
    "Reckoner",
    "ReckonerError",
    "Refusal",
    "RemovalReply",
    "SubscriptionPhase",
    "SubscriptionReply",
    "SubscriptionSummary",
    "Unavailable",
    "Webhook",
    "verify_webhook",
]
