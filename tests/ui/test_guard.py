"""Which requests the web UI refuses."""

import pytest

from minikafka.ui.guard import TOKEN_HEADER, Guard

GUARD = Guard("secret", ["Build-Box"])


@pytest.mark.parametrize(
    "headers",
    [
        {"Host": "127.0.0.1:8080"},
        {"Host": "LOCALHOST"},
        {"Host": "[::1]:8080"},
        {"Host": "build-box:8080"},
        {"Host": "localhost:8080", "Origin": "http://localhost:8080"},
        {"Host": "build-box", "Origin": "https://build-box"},
        {"Host": "localhost", "Sec-Fetch-Site": "same-origin"},
        {"Host": "localhost", "Sec-Fetch-Site": "none"},
    ],
)
def test_requests_of_its_own_pages_pass(headers):
    assert GUARD.refusal("/api/topics", headers) is None


@pytest.mark.parametrize(
    "headers",
    [
        {},
        {"Host": "shop.example"},
        {"Host": "localhost.shop.example:8080"},
        {"Host": "127.0.0.1.shop.example"},
        {"Host": "localhost:8080", "Origin": "http://shop.example"},
        {"Host": "localhost:8080", "Origin": "http://localhost:3000"},
        {"Host": "localhost:8080", "Origin": "null"},
        {"Host": "localhost", "Sec-Fetch-Site": "cross-site"},
        {"Host": "localhost", "Sec-Fetch-Site": "same-site"},
    ],
)
def test_requests_of_other_websites_are_refused(headers):
    assert GUARD.refusal("/api/topics", headers)


def test_other_websites_may_link_to_the_page():
    assert GUARD.refusal("/", {"Host": "localhost", "Sec-Fetch-Site": "cross-site"}) is None


@pytest.mark.parametrize(
    ("token", "may_write"), [("secret", True), ("", False), ("Secret", False), ("secrét", False)]
)
def test_changes_need_the_token(token, may_write):
    assert GUARD.may_write({TOKEN_HEADER: token}) is may_write
    assert GUARD.may_write({}) is False


def test_a_ui_with_credentials_shows_data_only_with_the_token():
    guard = Guard("secret", has_credentials=True)
    assert not guard.may_read("/api/topics", {}, {})
    assert not guard.may_read("/api/events", {TOKEN_HEADER: ""}, {"token": "wrong"})
    assert guard.may_read("/api/topics", {TOKEN_HEADER: "secret"}, {})
    assert guard.may_read("/api/events", {}, {"token": "secret"})
    assert guard.may_read("/", {}, {})
    assert GUARD.may_read("/api/topics", {}, {})


def test_only_the_exact_name_of_an_allowed_proxy_passes():
    guard, headers = Guard("secret", proxy_host="Hub.example"), {"Host": "hub.example"}
    assert "MINIKAFKA_UI_URL" in GUARD.refusal("/", headers)
    assert guard.refusal("/", headers | {"Origin": "https://hub.example"}) is None
    for host in ("kim.hub.example", "hub.example.shop.example", "example", ""):
        assert guard.refusal("/", {"Host": host})
        assert guard.refusal("/", headers | {"Origin": f"https://{host}"})


@pytest.mark.parametrize("path", ["/api/topics", "/metrics"])
def test_behind_a_proxy_local_readers_need_the_token_too(path):
    guard = Guard("secret", proxy_host="hub.example")
    assert not guard.may_read(path, {"Host": "localhost"}, {})
    assert guard.may_read(path, {}, {"token": "secret"})
    assert guard.may_read("/static/main.js", {}, {})


def test_the_token_of_a_read_only_ui_allows_no_changes():
    guard = Guard("secret", proxy_host="hub.example", is_read_only=True)
    assert guard.may_read("/api/topics", {TOKEN_HEADER: "secret"}, {})
    assert not guard.may_write({TOKEN_HEADER: "secret"})
