"""The served APIs match the messages, have routes, and belong to one chapter each."""

import pytest

from minikafka.broker.requests.api import Api
from minikafka.broker.requests.routes import (
    APIS,
    LAST_CHAPTER,
    advertised_versions,
    find_route,
    find_route_until,
    served_until,
)
from minikafka.protocol.api import declared_apis, request_class, response_class
from minikafka.protocol.schema import schema_of

EVERY_ROUTE = [
    (key, version)
    for key, api in APIS.items()
    for version in range(api.versions[0], api.versions[1] + 1)
]


@pytest.mark.parametrize("key", APIS)
def test_served_versions_match_the_messages(key: int) -> None:
    request, response = request_class(key), response_class(key)
    assert request is not None
    assert response is not None
    versions = schema_of(request).versions
    assert schema_of(request).key == schema_of(response).key == key
    assert schema_of(response).versions == versions
    assert APIS[key].versions == (versions.first, versions.last)


def test_every_message_is_served() -> None:
    assert set(declared_apis()) == set(APIS)


@pytest.mark.parametrize(("key", "version"), EVERY_ROUTE)
def test_every_served_version_has_a_route(key: int, version: int) -> None:
    route = find_route(key, version)
    assert route is not None
    assert callable(route.handle)
    assert find_route(key, version) is route


@pytest.mark.parametrize("key", APIS)
def test_the_versions_beside_the_served_ones_have_no_route(key: int) -> None:
    first, last = APIS[key].versions
    assert find_route(key, first - 1) is None
    assert find_route(key, last + 1) is None


@pytest.mark.parametrize("key", [-1, 4, 71, 72, 32767])
def test_an_unknown_key_has_no_route(key: int) -> None:
    assert find_route(key, 0) is None


def test_the_cache_of_routes_has_room_for_all_routes() -> None:
    limit = find_route.cache_parameters()["maxsize"]
    assert limit is not None
    assert len(EVERY_ROUTE) <= limit


def test_only_produce_advertises_more_versions_than_it_serves() -> None:
    wider = {key for key in APIS if advertised_versions(key) != APIS[key].versions}
    assert wider == {0}
    assert advertised_versions(0) == (0, APIS[0].versions[1])


def test_each_chapter_adds_to_the_one_before() -> None:
    before: dict[int, Api] = {}
    for chapter in range(1, LAST_CHAPTER + 1):
        served = dict(served_until(chapter))
        assert served.items() >= before.items()
        before = served
    assert before == APIS


def test_a_chapter_has_only_the_routes_of_its_apis() -> None:
    for chapter in range(1, LAST_CHAPTER + 1):
        find = find_route_until(chapter)
        for key, api in APIS.items():
            _, last = api.versions
            is_there = chapter == LAST_CHAPTER or api.chapter <= chapter
            assert find(key, last) is (find_route(key, last) if is_there else None)


def test_without_a_chapter_all_routes_are_found() -> None:
    assert find_route_until(LAST_CHAPTER) is find_route
