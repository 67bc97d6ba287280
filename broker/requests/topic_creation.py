"""Topics that a broker creates by itself: for a client, for a coordinator, or for dead letters.

If a topic cannot be created, for example for lack of an active controller or of brokers, the reason
is logged. The caller sees that the topic is missing, and it or its client retries.
"""

import asyncio
import logging
from collections.abc import Mapping
from contextlib import suppress
from functools import partial

from ...protocol.control import AutoCreateTopics, Done, Refused
from ...protocol.errors import ErrorCode
from ..config.options import shown
from ..controller import topics
from ..controller.controller import ControllerUnavailable
from .context import Context
from .forwarding import controller_of

CREATION_TIMEOUT_MS = 5_000

log = logging.getLogger("minikafka.topic_creation")


async def create_topic(name: str, configs: Mapping[str, str], context: Context) -> None:
    """Try once to create a topic with the default counts, or with those of its coordinator.

    After a success, this broker usually knows the topic at the return.
    """
    refused = await (_with_configs(name, configs, context) if configs else _plain(name, context))
    if refused is not None and refused.error != ErrorCode.TOPIC_ALREADY_EXISTS.name:
        message = "cannot create topic %s automatically: %s, %s"
        values = shown(name), refused.error, refused.message
        context.refusals.warn(log, (name, refused.error), message, *values)


async def _plain(name: str, context: Context) -> Refused | None:
    controller = context.controller
    try:
        answer = await controller.send_request(AutoCreateTopics((name,)), CREATION_TIMEOUT_MS)
    except ControllerUnavailable as error:
        return Refused(ErrorCode.NOT_CONTROLLER.name, str(error))
    if isinstance(answer, Done):
        with suppress(TimeoutError):
            await asyncio.wait_for(
                controller.wait_until_applied(answer.offset), CREATION_TIMEOUT_MS / 1000
            )
    return answer if isinstance(answer, Refused) else None


async def _with_configs(name: str, configs: Mapping[str, str], context: Context) -> Refused | None:
    """Use CreateTopics, because the requests of the control port carry no configs."""
    from ...protocol.api import create_topics as api  # Imported on use, for a fast start.

    controller = context.controller
    if controller.is_active:
        new = topics.NewTopic(name, -1, -1, {}, dict(configs))
        result = await controller.submit(
            lambda image: topics.create_topic(image, context.config, new, controller.random)
        )
        return _refusal(result.error_code, result.message)
    options = [api.CreateTopicsRequestConfig(name=key, value=each) for key, each in configs.items()]
    topic = api.CreateTopicsRequestTopic(
        name=name, num_partitions=-1, replication_factor=-1, configs=options
    )
    request, broker_id = api.CreateTopicsRequest(topics=[topic]), controller_of(context)
    response = await context.coordinators.parts.brokers.ask(
        broker_id, request, api.CreateTopicsResponse, partial(controller.image.is_alive, broker_id)
    )
    if response is None:  # `Brokers` has logged why.
        return None
    return _refusal(response.topics[0].error_code, response.topics[0].error_message)


def _refusal(error_code: int, message: str | None) -> Refused | None:
    return Refused(ErrorCode(error_code).name, message or "") if error_code else None
