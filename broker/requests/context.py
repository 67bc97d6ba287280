"""The parts of a node that request handlers use: `handle(exchange, request, context)`."""

from collections import Counter
from collections.abc import Mapping
from dataclasses import field
from typing import TYPE_CHECKING

from ...protocol.lazy_dataclass import dataclass
from ..config.broker import BrokerConfig
from ..controller.controller import Controller
from ..controller.producer_ids import ProducerIds
from ..metadata.live_config import LiveConfig
from ..replica.fetch_sessions import FetchSessions
from ..replica.housekeeping import Housekeeping
from ..replica.implicit_sessions import ImplicitSessions
from ..replica.lease.confirmation import Confirmations
from ..replica.manager import ReplicaManager
from ..replica.store import PartitionStore
from ..runtime.process import WallClock
from ..runtime.refusal_log import RefusalLog
from .coordinators import Coordinators
from .exchange import Exchange

if TYPE_CHECKING:
    from ..group.coordinator import GroupCoordinator
    from ..share.coordinator import ShareCoordinator
    from ..share.leader import ShareLeader
    from ..transaction.coordinator import TransactionCoordinator


@dataclass(frozen=True, slots=True, kw_only=True)
class Context:
    """The parts of a node that request handlers use."""

    live: LiveConfig
    controller: Controller
    producer_ids: ProducerIds
    replicas: ReplicaManager
    confirmations: Confirmations
    store: PartitionStore
    housekeeping: Housekeeping
    fetch_sessions: FetchSessions
    implicit_sessions: ImplicitSessions
    coordinators: Coordinators
    clock: WallClock
    refusals: RefusalLog
    listeners: Mapping[str, tuple[str, int]]
    """The address on which this node listens for clients, by the listener's name."""
    advertised: Mapping[str, tuple[str, int]]
    """The address to which clients of a listener connect, by its name; if missing, the one that
    they already use."""
    control: tuple[str, int]
    """The address of this node's control port; an empty host stands for that of the clients'
    address."""
    denials: Counter[tuple[str, str]] = field(default_factory=Counter[tuple[str, str]])
    """How often clients were denied each operation on each type of resource."""

    @property
    def groups(self) -> GroupCoordinator:
        """The group coordinator; the first use creates it."""
        return self.coordinators.groups.start()

    @property
    def transactions(self) -> TransactionCoordinator:
        """The transaction coordinator; the first use creates it."""
        return self.coordinators.transactions.start()

    @property
    def share_states(self) -> ShareCoordinator:
        """The share coordinator; the first use creates it."""
        return self.coordinators.share_states.start()

    @property
    def shares(self) -> ShareLeader:
        """The share partitions and share sessions of this node; the first use creates them."""
        return self.coordinators.shares.start()

    @property
    def config(self) -> BrokerConfig:
        """The node's current options."""
        return self.live.config

    def address_for(self, exchange: Exchange) -> tuple[str, int]:
        """Return the address of this node that the client of this request can use."""
        return self.advertised.get(exchange.listener) or exchange.local_address

    def control_address_for(self, exchange: Exchange) -> tuple[str, int]:
        """Return the address of this node's control port for the client of this request."""
        host, port = self.control
        return host or self.address_for(exchange)[0], port
