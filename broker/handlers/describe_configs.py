"""DescribeConfigs: the options of topics, groups and this broker, with their sources.

    TOPIC           all options of a topic
    BROKER          all options of this broker and its BrokerFacts; with an empty name the options
                    that are set for all brokers
    GROUP           all options of a group, whether or not it exists
    CLIENT_METRICS  no options: telemetry is not supported
    BROKER_LOGGER   refused: log levels cannot be read or changed

One topic takes half a millisecond and a few KiB, and a request may name thousands. So the handler
lets other requests proceed after each resource, and describes a repeated resource only once.
"""

import asyncio
from os.path import abspath

from ...hosting.addresses import format_address
from ...protocol.api.describe_configs import (
    ConfigResourceType,
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResourceResult,
    DescribeConfigsResponse,
    DescribeConfigsResult,
)
from ...protocol.errors import ErrorCode, Refusal
from ...protocol.topic_names import refuse_topic_name
from ..config.addresses import client_listeners, security_protocol
from ..config.broker import BrokerFacts
from ..config.options import shown
from ..metadata.live_config import ALL_BROKERS
from ..requests.context import Context
from ..requests.exchange import Exchange
from .shared.configs import (
    ConfigEntry,
    all_brokers_entries,
    broker_entries,
    group_entries,
    topic_entries,
)


async def handle(
    exchange: Exchange, request: DescribeConfigsRequest, context: Context
) -> DescribeConfigsResponse:
    """Return the options of each requested resource, in the order of the request."""
    facts = _facts(exchange, context)
    resources = {(each.resource_type, each.resource_name): each for each in request.resources}
    results: list[DescribeConfigsResult] = []
    for resource in resources.values():
        results.append(_describe(resource, request, context, facts))
        await asyncio.sleep(0)
    return DescribeConfigsResponse(results=results)


def _facts(exchange: Exchange, context: Context) -> BrokerFacts:
    node, data_dir = context.config, abspath(context.store.data_dir)
    client_host, _ = exchange.local_address
    listeners: list[str] = []
    advertised: list[str] = []
    for name, host, _ in client_listeners(node):
        _, port = context.listeners[name]
        listeners.append(f"{name}://{format_address(host, port)}")
        address = context.advertised.get(name, (client_host, port))
        advertised.append(f"{name}://{format_address(*address)}")
    has_vote = not node.join
    return BrokerFacts(
        advertised_listeners=",".join(advertised),
        broker_id=node.node_id,
        listener_security_protocol_map=",".join(
            f"{name}:{security_protocol(node, name)}" for name in context.listeners
        ),
        listeners=",".join(listeners),
        log_dir=data_dir,
        log_dirs=data_dir,
        process_roles="broker,controller" if has_vote else "broker",
        minikafka_control_listener=format_address(*context.control_address_for(exchange)),
    )


def _describe(
    resource: DescribeConfigsResource,
    request: DescribeConfigsRequest,
    context: Context,
    facts: BrokerFacts,
) -> DescribeConfigsResult:
    found = _find(resource, context, facts)
    refused = found if isinstance(found, Refusal) else Refusal(ErrorCode.NONE, None)
    entries = [] if isinstance(found, Refusal) else found
    keys = frozenset(resource.configuration_keys or ())
    return DescribeConfigsResult(
        error_code=refused.error_code,
        error_message=refused.message,
        resource_type=resource.resource_type,
        resource_name=resource.resource_name,
        configs=[_answer(entry, request) for entry in entries if not keys or entry.name in keys],
    )


def _find(
    resource: DescribeConfigsResource, context: Context, facts: BrokerFacts
) -> list[ConfigEntry] | Refusal:
    name = resource.resource_name
    match resource.resource_type:
        case ConfigResourceType.TOPIC:
            return _find_topic(name, context)
        case ConfigResourceType.BROKER:
            return _find_broker(name, context, facts)
        case ConfigResourceType.GROUP if name:
            own = context.controller.image.group_configs.get(name, {})
            return group_entries(context.live, name, own)
        case ConfigResourceType.CLIENT_METRICS if name:
            return []
        case other:
            message = f"config resource type {other} with the name {shown(name)} is not supported"
            return Refusal(ErrorCode.INVALID_REQUEST, message)


def _find_topic(name: str, context: Context) -> list[ConfigEntry] | Refusal:
    topic = context.controller.image.topics.get(name)
    if topic is not None:
        return topic_entries(context.live, topic)
    reason = refuse_topic_name(name)
    if reason is not None:
        return Refusal(ErrorCode.INVALID_TOPIC_EXCEPTION, reason)
    return Refusal(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, None)


def _find_broker(name: str, context: Context, facts: BrokerFacts) -> list[ConfigEntry] | Refusal:
    if name == ALL_BROKERS:
        return all_brokers_entries(context.live)
    if name == str(context.config.node_id):
        return broker_entries(context.live, facts)
    message = f"this is broker {context.config.node_id}, which cannot describe broker {shown(name)}"
    return Refusal(ErrorCode.INVALID_REQUEST, message)


def _answer(entry: ConfigEntry, request: DescribeConfigsRequest) -> DescribeConfigsResourceResult:
    return DescribeConfigsResourceResult(
        name=entry.name,
        value=entry.value,
        read_only=entry.is_read_only,
        config_source=entry.source,
        is_sensitive=entry.is_sensitive,
        synonyms=entry.synonyms if request.include_synonyms else [],
        config_type=entry.type,
        documentation=entry.rule.meaning if request.include_documentation else None,
    )
