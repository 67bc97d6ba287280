"""Protobuf schemas: text and descriptors, the rules for changes, and decoding."""

import json
from base64 import b64decode, b64encode

import pytest
from google.protobuf.descriptor_pb2 import DESCRIPTOR, FileDescriptorProto

from ...support import effort
from ..schemas import ENTRY, LINE, TIP, bill, proto

pytestmark = pytest.mark.slow

PROTO2 = r"""syntax = "proto2";
package shop;

import "google/protobuf/descriptor.proto";
import public "confluent/meta.proto";

option java_package = "주문\"";

message Order {
  option deprecated = true;
  reserved 20, 30 to 40;
  reserved "old";
  extensions 100 to max;
  required string id = 2 [default = "a\n", json_name = "ID", (shop.unit) = 1.5];
  optional bytes raw = 1 [default = "\000\377", (confluent.field_meta) = { tags: "PII" }];
  oneof payment {
    .shop.State state = 4 [default = OPEN];
    double cash = 5 [default = -inf];
  }
  repeated group Note = 6 {
    repeated int32 marks = 7 [packed = true];
  }
  message Line {
  }
  map<string, .shop.Order.Line> lines = 3;
}
enum State {
  option allow_alias = true;
  reserved 5 to max;
  OPEN = 1;
  NEW = 1 [deprecated = true];
}
extend .google.protobuf.FieldOptions {
  optional float unit = 5000;
}

service Shop {
  rpc Buy (stream .shop.Order) returns (.shop.Order);
}
"""
PROTO3 = """syntax = "proto3";

import "google/type/date.proto";

message Order {
  optional int32 count = 1;
  repeated .google.type.Date days = 2;
  message Line {
    string item_name = 1;
    bool is_gift = 2;
  }
}
"""
EDITION = """edition = "2023";

option features = { field_presence: IMPLICIT };

message Order {
  reserved old;
  .Order next = 1 [features = { message_encoding: DELIMITED }];
}
"""


@pytest.mark.parametrize("text", [PROTO2, PROTO3, EDITION], ids=["proto2", "proto3", "edition"])
def test_text_and_descriptor_turn_into_each_other(text):
    assert proto(proto(text).serialized()).text(normalize=False) == text


def test_googles_own_description_of_descriptors_is_a_schema_too():
    text = proto(b64encode(DESCRIPTOR.serialized_pb).decode()).text(normalize=False)
    assert "message FileOptions {" in text


def test_equivalent_files_have_one_text():
    other = PROTO3.replace(" .google", " /* days */ google").replace("\n", "\r\n\t")
    assert proto(f"\ufeff{other}").text(normalize=False) == PROTO3
    swapped = proto(PROTO2).text(normalize=True)
    assert swapped.index("raw = 1") < swapped.index("id = 2")


CHANGES = {
    "Added": ("", "int32 price = 1;", True),
    "Removed": ("int32 price = 1;", "", True),
    "Renamed": ("int32 cost = 1;", "int64 price = 1;", True),
    "Optional": ("optional int32 price = 1;", "", True),
    "Zigzag": ("int32 price = 1;", "sint32 price = 1;", False),
    "Text": ("int32 price = 1;", "string price = 1;", False),
    "Texts": ("string price = 1;", "repeated bytes price = 1;", True),
    "Numbers": ("int32 price = 1;", "repeated int32 price = 1;", False),
    "OtherMessage": ("Added price = 1;", "Removed price = 1;", False),
    "MapValue": ("map<string, int32> price = 1;", "map<string, string> price = 1;", False),
    "NewOneof": ("int32 price = 1;", "oneof o { int32 price = 1; bool b = 2; }", True),
    "Joined": ("int32 price = 1; bool b = 2;", "oneof o { int32 price = 1; bool b = 2; }", False),
    "LessOneof": ("oneof o { int32 price = 1; bool b = 2; }", "oneof o { bool b = 2; }", False),
    "LessNested": ("message Price {}", "", False),
}


@pytest.mark.parametrize("name", CHANGES)
def test_a_refused_change_names_the_field(name):
    # One file for all cases, because the compiler is a process.
    writer, reader = (
        proto(
            'syntax = "proto3";' + "".join(f"message {k} {{{v[side]}}}" for k, v in CHANGES.items())
        )
        for side in (0, 1)
    )
    found = [each for each in reader.problems(writer) if f" {name}." in each]
    assert (found == []) is CHANGES[name][2]
    assert all("price" in each.lower() for each in found)


def test_required_fields_and_the_package_cannot_change():
    without = proto(PROTO2.replace("required string id = 2", "optional string id = 9"))
    assert "Order.id" in without.problems(proto(PROTO2))[0]
    assert "Order.id" in proto(PROTO2).problems(without)[0]
    assert "package" in proto(PROTO2).problems(proto(PROTO3))[0]


def test_a_change_in_an_import_counts_and_its_name_is_no_path(tmp_path):
    text = 'syntax = "proto3"; import "a/b.proto"; message Sale { Order.Line line = 1; }'
    stray = {str(tmp_path / "stray.proto"): PROTO2}
    old = proto(text, **{"a/b.proto": PROTO3}, **stray)
    new = proto(text, **{"a/b.proto": PROTO3.replace("bool", "double")})
    assert "Order.Line.is_gift" in new.problems(old)[0]
    assert list(tmp_path.iterdir()) == []


def test_an_import_of_a_file_on_this_machine_is_not_read(tmp_path):
    (tmp_path / "other.proto").write_text('syntax = "proto3";')
    with pytest.raises(ValueError, match=r"other\.proto"):
        proto(f'syntax = "proto3"; import "{tmp_path}/other.proto";')


@pytest.mark.parametrize(
    "text",
    effort.variants(
        ["message {", "message A { B b = 1; }", "word", "\0", "message A {" * 5000 + "}" * 5000],
        "message {",
    ),
    ids=lambda text: repr(text[:20]),
)
def test_an_invalid_file_is_refused(text):
    with pytest.raises(ValueError, match=r"."):
        proto(text)


def test_an_invalid_descriptor_is_refused():
    file = FileDescriptorProto.FromString(b64decode(proto(PROTO3).serialized()))
    file.message_type[0].field[1].type_name = ".Missing"
    with pytest.raises(ValueError, match="Missing"):
        proto(b64encode(file.SerializeToString()).decode())


@pytest.mark.parametrize(
    ("payload", "expected"),
    [
        (b"\0\x08\7", '{"count": 7, "days": []}'),
        (b"\x08\7", '{"count": 7, "days": []}'),
        (b"\4\0\0\x0a\1a", '{"item_name": "a", "is_gift": false}'),
    ],
)
def test_the_indexes_in_a_record_choose_its_message(payload, expected):
    assert proto(PROTO3).decode(payload) == expected


@pytest.mark.parametrize(
    "parts",
    [(LINE, TIP), (ENTRY, LINE, TIP), (LINE, ENTRY, TIP), (LINE, TIP, ENTRY)],
    ids=["short", "first", "between", "last"],
)
def test_an_entry_counts_where_the_writer_has_it(parts):
    sent = proto(bill(*parts))
    stored = proto(sent.text(normalize=False))
    assert sent.serialized() == stored.serialized() == proto(sent.serialized()).serialized()
    tip = bytes([6, 0, 0, 2 * parts.index(TIP)]) + b"\x0a\1a"
    assert stored.decode(tip) == '{"waiter": "a"}'
    assert stored.encoder("Day.Bill.Tip")({"waiter": "a"}) == tip
    assert stored.problems(proto(bill(LINE, TIP))) == []
    assert sent.as_normalized_by_writer() == proto(bill(LINE, TIP)).text(normalize=True)


def test_an_entry_may_be_written_out_in_a_reference():
    text = 'syntax = "proto3"; import public "day.proto";'
    schema = proto(text, **{"day.proto": bill(ENTRY, LINE, TIP)})
    assert schema.decode(schema.encoder("Day.Bill")({"tags": {"a": "b"}})) == '{"tags": {"a": "b"}}'


UNDECLARED = """syntax = "proto2";

option (owner) = { name: "a]; \\" // 주" teams: [ 1, -2 ] lead: { id: 1 } };

message Guest {
  option (table).name = 'guests';
  option plain = 1;
  extensions 9 to 10 [(range) = 1];
  optional string name = 1 [deprecated = true, (personal) = true, (a.b) = [ A, B ]];
  oneof room {
    option (choice) = 1.5e-3;
    int32 option = 2 [(unit) = -inf];
  }
  enum Kind {
    option (closed) = true;
    NEW = 0 [(label) = "new"];
  }
}

service Desk {
  option (public) = false;
  rpc Greet (.Guest) returns (.Guest) {
    option (http) = { get: "/{name}" };
  }
}
"""


def test_options_without_a_declaration_are_kept_in_text_and_descriptor():
    other = UNDECLARED.replace(" lead: {", ", // option (a) = [\n lead {")
    assert proto(proto(other).serialized()).text(normalize=False) == UNDECLARED


@pytest.mark.parametrize(("part", "is_resolved"), [("params", True), ("newer", False)])
def test_confluents_options_need_no_import(part, is_resolved):
    option = f'(confluent.field_meta) = {{ {part}: [{{ value: "3", key: "scale" }}] }}'
    text = f'syntax = "proto3"; package io.confluent; message A {{ bytes b = 1 [{option}]; }}'
    stored = proto(text).text(normalize=False)
    assert '"scale"' in stored
    assert ("confluent/meta.proto" in stored) is is_resolved
    assert proto(stored).text(normalize=False) == stored


def test_the_declaration_of_an_option_needs_no_import():
    text = "extend google.protobuf.FileOptions { optional int32 a = 5000; } option (a) = 0x10;"
    assert "(a) = 16" in proto(text).text(normalize=False)


EVENT = """syntax = "proto3";
import "google/protobuf/any.proto"; import "google/protobuf/timestamp.proto";
message Event {
  repeated google.protobuf.Any parts = 1; map<string, google.protobuf.Timestamp> times = 2;
  optional bytes raw = 3; Event next = 4; optional int32 count = 5;
}"""


def test_only_a_value_without_a_form_in_json_appears_with_its_fields():
    times = {"start": "1970-01-01T00:00:01Z", "never": {"seconds": str(2**62), "nanos": 0}}
    parts = [
        {"type_url": "a/Paid", "value": "CAE="},
        {"@type": "a/Event", "parts": [], "times": times},
    ]
    event = {"parts": parts, "times": times}
    assert json.loads(proto(EVENT).decode(proto(EVENT).encoder()(event))) == event


@pytest.mark.parametrize(
    ("name", "value"), [("count", 1.5), ("raw", "a-b c!d"), ("next", []), ("cuont", 1)]
)
def test_a_value_that_does_not_fit_is_named(name, value):
    with pytest.raises(ValueError, match=name):
        proto(EVENT).encoder()({"next": {name: value}})
