"""Send usage to Reckoner, and read estimates and bills."""

from .client import AsyncReckoner, Customer, Estimate, Reckoner
from .errors import BufferFull, ReckonerError, Refusal, Unavailable

__all__ = ["AsyncReckoner", "BufferFull", "Customer", "Estimate", "Reckoner", "ReckonerError", "Refusal", "Unavailable"]
