"""The gate: checks the permissions in an API's row before its handler gets the request.

    request -> all allowed ──────────────────────────────────> handler -> response
            -> the whole request denied ─────────────────────────────────> error response
            -> some elements denied -> request without them -> handler -> response + their errors

So a handler never sees a denied topic or group, and the error is the same whether or not that
exists. The gate is the first before hook of the dispatcher: repeated produce requests pass it too,
and a forwarded request passes it on the client's broker and again on the controller. A node without
ACLs and without authentication has no gate, and does not load this module.
"""

import functools
from collections.abc import Callable, Collection
from dataclasses import replace
from typing import Any, NamedTuple, cast

from ...protocol.acls import CLUSTER_NAME, AclOperation, ResourceType
from ...protocol.api import ApiKey, request_class, response_class
from ...protocol.api.describe_configs import ConfigResourceType
from ...protocol.codec import schema_of
from ...protocol.control_frame import CONTROL_LISTENER
from ...protocol.errors import ErrorCode, Refusal
from ...protocol.primitives import ZERO_UUID
from .authorizer import Authorizer, configured_authorizer, super_users_of
from .context import Context
from .dispatcher import Dispatcher
from .error_response import add_failed_element, error_response
from .exchange import Exchange, Route, Session
from .limited_access import MAX_REMEMBERED, Denials, LimitedAccess
from .permissions import CLUSTER, FULL_ACCESS, GROUP, TOPIC, Access, Permission, Permissions

_PRODUCE = int(ApiKey.PRODUCE)
_CONFIG_RESOURCES: dict[int, ResourceType] = {
    ConfigResourceType.TOPIC: TOPIC,
    ConfigResourceType.GROUP: GROUP,
}
"""The options of all other resources belong to the cluster."""


class Refused(NamedTuple):
    """An element of a request that its handler does not get."""

    element: Any
    refusal: Refusal


class Gate:
    """The authorization of one node; `authenticating` are the names of its listeners that do."""

    def __init__(
        self,
        dispatcher: Dispatcher,
        context: Context,
        authenticating: Collection[str],
        now: Callable[[], float],
    ) -> None:
        config = context.config
        self._dispatcher = dispatcher
        self._context = context
        self._authenticating = authenticating
        self._acls = acls = context.controller.image.acls
        self._authorizer = configured_authorizer(config, acls)
        self._only_by_acls = Authorizer(acls, super_users_of(config))
        self._denials = Denials(context.denials, now, has_acls=self._authorizer is not None)

    def check(self, exchange: Exchange, request: Any) -> bool:
        """The before hook: return True if the request is denied, as a whole or in part."""
        if exchange.route.api_key != _PRODUCE or request.transactional_id is not None:
            return self._check(exchange, request)
        for topic in request.topic_data:  # The most frequent request takes the fewest steps.
            if exchange.session.writable.get(topic.name or topic.topic_id) != self._acls.version:
                return self._check_produce(exchange, request)
        return False

    def _check(self, exchange: Exchange, request: Any) -> bool:
        # No access is decided before authentication, which uses only the APIs for anyone.
        if not exchange.route.api.requires:
            return False
        session = exchange.session
        if session.access is FULL_ACCESS:
            session.access = self._access_of(session)
        return session.access is not FULL_ACCESS and self._deny(exchange, request)

    def _check_produce(self, exchange: Exchange, request: Any) -> bool:
        """Check a request without a transactional id, and remember its topics if it is allowed."""
        if self._check(exchange, request):
            return True
        image, writable = self._context.controller.image, exchange.session.writable
        for topic in request.topic_data:
            if topic.name in image.topics or topic.topic_id in image.topic_names:
                if len(writable) == MAX_REMEMBERED:
                    writable.clear()
                writable[topic.name or topic.topic_id] = self._acls.version
        return False

    def _access_of(self, session: Session) -> Access:
        is_authenticated = session.listener in self._authenticating
        for_cluster_action = self._only_by_acls if is_authenticated else self._authorizer
        if session.is_node or for_cluster_action is None:
            return FULL_ACCESS
        return LimitedAccess(session, self._authorizer, for_cluster_action, self._denials)

    def _deny(self, exchange: Exchange, request: Any) -> bool:
        """Answer for what is denied, and pass on the rest; return False if nothing is denied."""
        route, access = exchange.route, exchange.session.access
        is_plain_produce = route.api_key == _PRODUCE and request.transactional_id is None
        refused: list[Refused] = []
        remaining: dict[str, list[Any]] = {}
        for permission, field in _checks(route.api_key, route.version, route.api.requires):
            if permission.when is not None and not permission.when.holds(request):
                continue
            if permission.unless is not None and access.allows(permission.unless, CLUSTER):
                continue
            named = remaining.get(field, getattr(request, field)) if field else CLUSTER_NAME
            if isinstance(named, list):
                remaining[field] = []
                for element in named:
                    if refusal := self._refuse(access, permission, element, is_plain_produce):
                        refused.append(Refused(element, refusal))
                    else:
                        remaining[field].append(element)
            elif named is not None and (
                refusal := self._refuse(access, permission, named, is_plain_produce)
            ):
                response = error_response(route.api_key, route.version, request, refusal)
                _answer(exchange, request, response, refusal)
                return True
        if refused:
            self._pass_on(exchange, replace(request, **remaining), refused, any(remaining.values()))
        return bool(refused)

    def _refuse(
        self, access: Access, permission: Permission, element: Any, is_plain_produce: bool
    ) -> Refusal | None:
        """Return why the client may not use the resource that a name or an element stands for."""
        resource_type = permission.resource_type
        if resource_type is None:
            if _asks_for_control_port(element):
                return None  # The control port checks the permissions of its clients itself.
            resource_type = _CONFIG_RESOURCES.get(element.resource_type, CLUSTER)
        name = CLUSTER_NAME if resource_type == CLUSTER else self._name_of(element)
        if name is None:
            # A handler that waits could find the topic later. That of a produce request without a
            # transaction then does not wait, and must see each batch to keep a producer's order.
            return None if is_plain_produce else Refusal(ErrorCode.UNKNOWN_TOPIC_ID, None)
        error = access.refuse(permission.operation, resource_type, name)
        return Refusal(error, _message(permission.operation, resource_type)) if error else None

    def _name_of(self, element: Any) -> str | None:
        """Return the name of an element's resource; None for an unknown topic id."""
        if isinstance(element, str):
            return element
        if getattr(element, "topic_id", ZERO_UUID) != ZERO_UUID:
            return self._context.controller.image.topic_names.get(element.topic_id)
        return getattr(element, _name_field(cast(type[Any], type(element)))) or ""

    def _pass_on(
        self, exchange: Exchange, rest: Any, refused: list[Refused], has_rest: bool
    ) -> None:
        """Let the handler answer the rest of a request, and add the refused elements to that."""
        route = exchange.route

        def amend(response: Any) -> None:
            for element, refusal in refused:
                add_failed_element(response, route.version, element, refusal)
            if route.amend is not None:
                route.amend(response)

        exchange.route = replace(route, amend=amend)
        if has_rest:
            self._dispatcher.dispatch(exchange, rest, route.handle, self._context)
        if not has_rest or _expects_no_response(route, rest):
            _answer(exchange, rest, _empty_response(route), refused[0].refusal)


@functools.cache
def _checks(api_key: int, version: int, requires: Permissions) -> list[tuple[Permission, str]]:
    """Return each permission with each of its fields in this version; "" stands for the cluster."""
    fields = {each.name: each for each in schema_of(cast(type[Any], request_class(api_key))).fields}
    return [
        (permission, field)
        for permission in requires
        if not permission.is_in_handler
        for field in permission.fields or ("",)
        if not field or version in fields[field].versions
    ]


@functools.cache
def _name_field(element_class: type[Any]) -> str:
    names = {each.name for each in schema_of(element_class).fields}
    (name,) = names & {"name", "topic", "topic_name", "group_id", "resource_name"}
    return name


def _asks_for_control_port(element: Any) -> bool:
    keys = getattr(element, "configuration_keys", None)
    return element.resource_type == ConfigResourceType.BROKER and keys == [CONTROL_LISTENER]


def _message(operation: AclOperation, resource_type: ResourceType) -> str:
    """The text has no name, which a client that has sent a topic id must not learn."""
    return f"the operation {operation} is not allowed on this {resource_type}"


def _empty_response(route: Route) -> Any:
    return cast(type[Any], response_class(route.api_key))()


def _expects_no_response(route: Route, request: Any) -> bool:
    return route.api_key == _PRODUCE and request.acks == 0


def _answer(exchange: Exchange, request: Any, response: Any, refusal: Refusal) -> None:
    if _expects_no_response(exchange.route, request):
        exchange.close(f"a produce request with acks=0 failed: {refusal.error_code.name}")
    else:
        exchange.answer(response or _empty_response(exchange.route))
