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
)
from .client import AsyncReckoner, Reckoner
from .customer import Customer, Estimate
from .errors import BufferFull, ReckonerError, Refusal, Unavailable

__all__ = [
    "AddAccountReply",
    "AsyncReckoner",
    "Bill",
    "BillSummary",
    "BufferFull",
    "Customer",
    "CustomerProfile",
    "EndCustomerReply",
    "Estimate",
    "GrantReply",
    "Hierarchy",
    "Reckoner",
    "ReckonerError",
    "Refusal",
    "RemovalReply",
    "SubscriptionPhase",
    "SubscriptionReply",
    "Unavailable",
]
