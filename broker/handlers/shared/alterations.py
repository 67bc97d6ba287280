"""Changes the options of topics, brokers and groups, for both AlterConfigs APIs."""

import logging
from collections import Counter
from collections.abc import Mapping, Sequence

from ....protocol.errors import ErrorCode
from ...config.broker import BrokerConfig
from ...config.group import GroupConfig
from ...config.options import warn_of_no_effect
from ...config.topic import TopicConfig
from ...controller.alterations import Alteration, alter_configs
from ...controller.command import CommandResult
from ...controller.features import with_needed_format
from ...metadata.image import Image
from ...metadata.records import BrokerConfigsChanged, GroupConfigsChanged, TopicConfigsChanged
from ...requests.context import Context

log = logging.getLogger("minikafka.configs")

_CONFIG_CLASSES: Mapping[type, type] = {
    TopicConfigsChanged: TopicConfig,
    BrokerConfigsChanged: BrokerConfig,
    GroupConfigsChanged: GroupConfig,
}


async def alter_all(
    alterations: Sequence[Alteration], validate_only: bool, context: Context
) -> list[CommandResult]:
    """Change the options of each resource independently; they are in force on return."""
    count = Counter((each.resource_type, each.resource_name) for each in alterations)
    decisions: list[CommandResult] = []
    for alteration in alterations:
        if count[alteration.resource_type, alteration.resource_name] > 1:
            message = "a config resource appears more than once in the request"
            decisions.append(CommandResult([], ErrorCode.INVALID_REQUEST, message))
        else:
            decisions.append(await _alter(alteration, validate_only, context))
    return decisions


async def _alter(alteration: Alteration, validate_only: bool, context: Context) -> CommandResult:
    def decide(image: Image) -> CommandResult:
        decision = with_needed_format(alter_configs(image, context.config, alteration), image)
        return decision.without_records() if validate_only else decision

    decision = await context.controller.submit(decide)
    for record in decision.records:
        if isinstance(record, TopicConfigsChanged | BrokerConfigsChanged | GroupConfigsChanged):
            config_class = _CONFIG_CLASSES[type(record)]
            for warning in warn_of_no_effect(config_class, record.changes, context.config.flush):
                log.warning("%s", warning)
    return decision
