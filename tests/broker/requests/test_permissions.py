"""Every API requires what the table of permissions says, and its row says so too."""

from minikafka.broker.requests.gate import _checks
from minikafka.broker.requests.routes import APIS
from minikafka.protocol.errors import ErrorCode

from ...support import effort
from .. import permission_table as table
from ..handlers.with_acls import with_acls

BEFORE_AUTHENTICATION = {"api_versions", "sasl_handshake", "sasl_authenticate"}


def test_every_row_says_what_it_requires_and_is_in_the_table():
    handlers = {api.handler for api in APIS.values()}
    assert {api.handler for api in APIS.values() if not api.requires} <= BEFORE_AUTHENTICATION
    assert {case.api for case in table.CASES} >= handlers - BEFORE_AUTHENTICATION


def test_each_version_has_a_field_for_each_permission():
    for key, api in APIS.items():
        for version in range(api.versions[0], api.versions[1] + 1):
            checked = {permission for permission, _ in _checks(key, version, api.requires)}
            unchecked = {each.fields for each in set(api.requires) - checked}
            assert unchecked <= {(), ("v3_and_below_transactional_id",)}, (api.handler, version)


async def test_requests_are_denied_exactly_if_a_permission_is_missing(tmp_path):
    cases = {str(case): case for case in table.CASES}
    wrong = []
    async with with_acls(tmp_path) as node:
        topic_id = await node.served.create(table.TOPIC)
        client = await node.connect(table.PRINCIPAL)
        no_acl, allow_all, *others = table.scenarios()  # The second creates the internal topics.
        for scenario in (no_acl, allow_all, *effort.sample(others)):
            await node.set_acls(*scenario.acls)
            found = await table.responses(client, scenario, topic_id)
            for (case, version, name), response in found.items():
                if ErrorCode.UNKNOWN_TOPIC_ID in table.values_of(response, "error_code"):
                    assert name == table.MISSING  # As in Kafka, an unknown id is not a secret.
                elif bool(table.denials(response)) == cases[case].is_allowed(scenario.allowed):
                    wrong.append((scenario.name, case, version, name))
    assert wrong == []
