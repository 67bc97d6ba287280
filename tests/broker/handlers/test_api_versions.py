"""ApiVersions: the first response that every client reads, and its special cases."""

from dataclasses import replace

import pytest

from minikafka.broker.requests.routes import APIS
from minikafka.protocol.api.api_versions import ApiVersionsRequest, ApiVersionsResponse
from minikafka.protocol.codec import decode, encode
from minikafka.protocol.errors import ErrorCode

from ...support.parts import parts_of
from ..in_process import ServedNode, correlation_id_of, frame_of
from .other_brokers import OTHER, register

SOFTWARE = ApiVersionsRequest(client_software_name="raw", client_software_version="1.0")


@pytest.mark.parametrize("version", range(6))
async def test_every_version_lists_the_served_apis(node: ServedNode, version: int) -> None:
    answer = await node.call(SOFTWARE, version)
    listed = {each.api_key: (each.min_version, each.max_version) for each in answer.api_keys}
    assert answer.error_code == ErrorCode.NONE
    served = {key: api.versions for key, api in APIS.items()}
    assert listed == served | {0: (0, served[0][1])}


@pytest.mark.parametrize("version", [3, 4, 5])
async def test_a_feature_is_finalized_if_all_brokers_have_it(
    node: ServedNode, version: int
) -> None:
    answer = await node.call(SOFTWARE, version)
    supported = [
        (each.name, each.min_version, each.max_version) for each in answer.supported_features
    ]
    levels = {"group.version": 1, "share.version": 2, "transaction.version": 2}
    assert supported == [(name, 0, level) for name, level in levels.items() if version >= 4]
    assert {each.name: each.max_version_level for each in answer.finalized_features} == levels
    assert answer.finalized_features_epoch > 0
    register(node, OTHER, features={})
    answer = await node.call(SOFTWARE, version)
    assert (answer.finalized_features, answer.finalized_features_epoch) == ([], -1)


async def test_produce_is_advertised_from_0_for_older_librdkafka(node: ServedNode) -> None:
    listed = {each.api_key: each for each in (await node.call(SOFTWARE, 3)).api_keys}
    assert listed[0].min_version == 0


@pytest.mark.parametrize("version", [6, 99, 32767, -1])
async def test_an_unknown_version_gets_the_supported_range_in_v0(
    node: ServedNode, version: int
) -> None:
    client = await node.connect()
    frame = bytearray(frame_of(SOFTWARE, 4, 77))
    frame[6:8] = version.to_bytes(2, "big", signed=True)
    client.send_bytes(frame[:-1] + b"\xff")  # The broker does not decode the body.
    answer = await client.receive_frame()
    response, end = decode(ApiVersionsResponse, memoryview(answer), 0, 4)
    assert correlation_id_of(answer) == 77
    assert end == len(answer)
    assert response.error_code == ErrorCode.UNSUPPORTED_VERSION
    assert [(each.api_key, each.min_version, each.max_version) for each in response.api_keys] == [
        (18, *APIS[18].versions)
    ]
    assert (await client.call(SOFTWARE, 3)).error_code == ErrorCode.NONE


@pytest.mark.parametrize("version", [3, 4, 5])
async def test_the_response_header_is_v0_even_where_the_body_is_flexible(
    node: ServedNode, version: int
) -> None:
    client = await node.connect()
    client.send(SOFTWARE, version)
    frame = await client.receive_frame()
    assert frame[4:6] == b"\0\0"  # The error code; header v1 would have tags here.
    assert frame[6] == len(APIS) + 1


@pytest.mark.parametrize(
    ("name", "software_version"),
    [("", "1.0"), ("raw", ""), ("a b", "1.0"), ("raw", "1\n0"), ("-raw", "1"), ("räw", "1")],
)
async def test_a_malformed_software_name_is_an_invalid_request(
    node: ServedNode, name: str, software_version: str
) -> None:
    request = ApiVersionsRequest(
        client_software_name=name, client_software_version=software_version
    )
    assert (await node.call(request, 3)).error_code == ErrorCode.INVALID_REQUEST
    assert (await node.call(request, 2)).error_code == ErrorCode.NONE


@pytest.mark.parametrize(
    ("cluster_id", "node_id", "error"),
    [
        (None, -1, ErrorCode.NONE),
        ("ours", 1, ErrorCode.NONE),
        ("ours", 2, ErrorCode.REBOOTSTRAP_REQUIRED),
        ("another", 1, ErrorCode.REBOOTSTRAP_REQUIRED),
        ("", 1, ErrorCode.REBOOTSTRAP_REQUIRED),
        ("ours", -1, ErrorCode.INVALID_REQUEST),
        (None, 1, ErrorCode.INVALID_REQUEST),
    ],
)
async def test_a_client_of_another_cluster_or_node_must_bootstrap_again(
    node: ServedNode, cluster_id: str | None, node_id: int, error: ErrorCode
) -> None:
    cluster_id = (
        parts_of(node.node).controller.image.cluster_id if cluster_id == "ours" else cluster_id
    )
    request = replace(SOFTWARE, cluster_id=cluster_id, node_id=node_id)
    answer = await node.call(request, 5)
    assert answer.error_code == error
    assert bool(answer.api_keys) is (error is ErrorCode.NONE)
    assert (await node.call(request, 4)).error_code == ErrorCode.NONE


def test_version_5_has_the_bytes_that_kafka_reads() -> None:
    request = replace(SOFTWARE, cluster_id="abc", node_id=258)
    expected = b"\x04raw\x041.0\x04abc\0\0\x01\x02\0"
    assert b"".join(encode(request, 5)) == expected
    nobody = b"\x04raw\x041.0\0\xff\xff\xff\xff\0"
    assert b"".join(encode(SOFTWARE, 5)) == nobody
