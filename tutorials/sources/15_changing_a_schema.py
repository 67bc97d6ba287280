# %% [markdown]
"""
# 15. Changing a schema (optional)

> **How do you change your records without breaking their consumers?**

![A producer renames a field, and a consumer fails](figures/15.svg)

**At the end of this chapter,** you can add a field to your records while old consumers keep
running, and a change that would break them is refused. No other chapter needs this one.

To a broker, a record is only bytes. Producers and consumers have to agree on its fields and their
types, the **schema**. But they belong to different teams and are upgraded on different days, and
old records stay in the log. In this chapter you break a consumer with a small change, and then let
a Schema Registry prevent it.
"""

# %%
# Run this cell first: it sets up the chapter.
try:
    from minikafka.tutorials.support.kernel import set_up_kernel

    set_up_kernel()

    from confluent_kafka.schema_registry import Schema, SchemaRegistryClient, SchemaRegistryError
    from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
    from confluent_kafka.serialization import MessageField, SerializationContext

    from minikafka.tutorials.support.classroom import Broker
    from minikafka.tutorials.support.pictures import show_sequence
    from minikafka.tutorials.support.workshop import check
except ImportError as error:
    raise SystemExit(f"{error}. In the checkout, run: pip install '.[notebooks]'") from None

import atexit
import json

from minikafka.testing import Registry

if "schemas" not in globals():  # a second run of this cell keeps the records and the schemas
    broker = Broker()
    registry = Registry(broker).start()  # in a terminal: minikafka serve --registry
    atexit.register(registry.close)
    schemas = SchemaRegistryClient({"url": registry.url})

# %% [markdown]
"""
## Break a consumer

A shop writes orders as JSON, and a billing service reads them. One day, the shop renames the field
`cents` to `price`. It soon notices the mistake, and goes back to the old name:
"""

# %%
broker.produce("json-orders", b'{"item": "apples", "cents": 300}')
broker.produce("json-orders", b'{"item": "figs", "price": 450}')
broker.produce("json-orders", b'{"item": "pears", "cents": 200}')


def bill(topic, decode):
    for record in broker.records(topic):
        order = decode(record.value)
        print(f"offset {record.offset}: {order['cents']} cents for {order['item']}")


try:
    bill("json-orders", json.loads)
except KeyError as error:
    print(f"billing crashes: {error!r}")

# %% [markdown]
"""
The shop got no error: the failure appears in another team's program. Going back has not helped
either. The record stays in the log, so billing crashes at offset 1 after each restart, and never
reaches the pears. Such a record is called a **poison pill**. A dead letter topic (chapter 11) gets
it out of the way, but it is better not to write it.

## Write the schema down

A **Schema Registry** is a small HTTP service beside the brokers. It keeps the versions of a schema
under a name, the **subject**. For the values of the topic `orders`, that is `orders-value`.

We describe an order in **Avro**, a binary format whose schemas are JSON. Protobuf and JSON Schema
work with a registry, too. The producer's **serializer** registers the schema, and turns an order
into bytes:
"""

# %%
ITEM = {"name": "item", "type": "string"}
CENTS = {"name": "cents", "type": "int"}
VALUES = SerializationContext("orders", MessageField.VALUE)


def schema_with(*fields):
    return Schema(json.dumps({"type": "record", "name": "Order", "fields": fields}), "AVRO")


def send(order, schema):
    value = AvroSerializer(schemas, schema)(order, VALUES)
    broker.produce("orders", value)
    return value


def reader_for(schema):
    deserializer = AvroDeserializer(schemas, schema)
    return lambda value: deserializer(value, VALUES)


FIRST = schema_with(ITEM, CENTS)
value = send({"item": "apples", "cents": 300}, FIRST)
print(f"format {value[0]}, schema id {int.from_bytes(value[1:5])}, fields {value[5:]}")
bill("orders", reader_for(FIRST))

# %% [markdown]
"""
The record has no field names, only the id of its schema and the values. The consumer looks the id
up once, and then has two schemas: the **writer's**, with which the record was written, and its own,
the **reader's**. Avro translates from one to the other by the names of the fields. The broker takes
no part in this:
"""

# %%
show_sequence(
    ["broker", "producer", "registry", "consumer"],
    [
        (1, 2, "register this schema"),
        (2, 2, "is it compatible?"),
        (2, 1, "id 1"),
        (1, 0, "record: id 1, values"),
        (0, 3, "the same bytes"),
        (3, 2, "which schema has id 1?"),
        (2, 3, "the writer's schema"),
    ],
)

# %% [markdown]
"""
## The registry refuses the change

Rename the field again:
"""

# %%
PRICE = {"name": "price", "type": "int"}
schemas.set_compatibility("orders-value", "BACKWARD")  # the default, which later cells change
try:
    send({"item": "figs", "price": 450}, schema_with(ITEM, PRICE))
except SchemaRegistryError as error:
    print(f"the shop gets status {error.http_status_code}: {error.error_message}")

bill("orders", reader_for(FIRST))

# %% [markdown]
"""
Now the error appears in the program that made the change, and before a record is written.

## Which changes are safe?

An Avro reader skips a field that only the writer has. For a field that the writer lacks, it needs a
**default**. So a change can be safe in one direction and not in the other. The subject's
**compatibility level** says which directions the registry checks (`registry/rules.py`):

| level | promise | upgrade first |
|---|---|---|
| `BACKWARD`, the default | new consumers can read old records | the consumers |
| `FORWARD` | old consumers can read new records | the producers |
| `FULL` | both | either |

You can ask the registry without registering anything, for example in your tests. Predict its
answers before you run the cell:
"""

# %%
CURRENCY = {"name": "currency", "type": "string", "default": "EUR"}
CHANGES = {
    "add a field with a default": schema_with(ITEM, CENTS, CURRENCY),
    "add one without a default": schema_with(ITEM, CENTS, PRICE),
    "remove cents": schema_with(ITEM),
    "rename cents": schema_with(ITEM, PRICE),
}

for change, schema in CHANGES.items():
    levels = []
    for level in ("BACKWARD", "FORWARD", "FULL"):
        schemas.set_compatibility("orders-value", level)
        if schemas.test_compatibility("orders-value", schema):
            levels.append(level)
    print(f"{change:27} is accepted by {', '.join(levels) or 'none of them'}")

# %% [markdown]
"""
Note that the default level lets the shop remove `cents`, which would break billing again.
`BACKWARD` assumes that all consumers are upgraded first. If you cannot arrange that, choose `FULL`.
With it, the shop can still add a currency, and both versions of billing read all orders:
"""

# %%
schemas.set_compatibility("orders-value", "FULL")
SECOND = schema_with(ITEM, CENTS, CURRENCY)
send({"item": "figs", "cents": 450, "currency": "USD"}, SECOND)

for name, schema in (("old", FIRST), ("new", SECOND)):
    for record in broker.records("orders"):
        print(f"the {name} consumer reads {reader_for(schema)(record.value)}")

# %% [markdown]
"""
Look at the figs, though: the old consumer would bill the dollars as euros. A registry checks that
records can be read, and not what they mean. Nor does it stop a producer that writes bytes without
the serializer. For a change that cannot be compatible, write to a new topic as well, until all
consumers have moved there.

These levels compare a schema only with the latest version. With the suffix `_TRANSITIVE`, as in
`BACKWARD_TRANSITIVE`, they compare it with all versions.

## What to remember

- The broker does not look at the fields of a record, and a bad record outlives the bad producer.
- With a registry, each record has the id of its schema, and an incompatible producer fails early.
- `BACKWARD` means that consumers are upgraded first, and `FORWARD` that producers are.
- A new field with a default is compatible in both directions.

[Schema Registry](../docs/registry.md) has the details and the limits.

## In Apache Kafka: Connect and Streams

Apache Kafka has no registry. Confluent's is a separate server, and minikafka's has the same API.
But Kafka comes with two other tools, which are often used with schemas. Both are clients, and are
built from parts that you know.

**Kafka Connect** copies data between Kafka and other systems. It is a server that runs plugins,
which you configure instead of writing a program. A *source connector* is a producer: Debezium, for
example, writes a record for each changed row of a database. A *sink connector* is a consumer group
(chapter 7) that writes to a database, a search index or files. The schema tells it which columns to
create.

**Kafka Streams** is a Java library that computes topics from other topics: it filters, joins and
counts, for example the orders of each customer in each hour. It runs inside your application, whose
instances share the partitions as a group. Each keeps its counts in a local store, and also writes
them to a compacted topic (chapter 2), from which another instance restores them after a crash. With
transactions (chapter 12), each record is counted exactly once.

minikafka includes neither, but both
[work with it](../docs/moving-to-kafka.md#what-works-with-minikafka).

This is the end of the course. Test yourself with the [interview questions](interview_questions.md).

## Exercises

In both exercises, `check` looks at your running registry.

**1.** Some orders have a `coupon`, which is a string. For all others, a new consumer should read
`None`. Send an order with a schema that `FULL` accepts. In Avro, a list of types such as
`["null", "int"]` means "one of these".

The registry would compare your next attempt with a wrong one that it has accepted. So each attempt
begins with `start_over`.
"""


# %%
def start_over():
    """Delete the versions of earlier attempts, and restore the level."""
    for version in sorted(schemas.get_versions("orders-value"))[2:]:
        schemas.delete_version("orders-value", version)
    schemas.clear_caches()
    schemas.set_compatibility("orders-value", "FULL")


# %%
start_over()
...  # your code

check("15.1", schemas)

# %% [markdown]
"""
<details><summary>Solution</summary>

```python
start_over()
COUPON = {"name": "coupon", "type": ["null", "string"], "default": None}
order = {"item": "pears", "cents": 200, "currency": "EUR", "coupon": "SPRING"}
send(order, schema_with(ITEM, CENTS, CURRENCY, COUPON))
check("15.1", schemas)
```

The type `"null"` is not enough. Old records do not have the field at all, so it needs a default.
</details>

**2.** The shop finds a way around `FULL`: one version gives `cents` a default, and the next one
removes the field. Each step is compatible with the one before, but billing still uses the first
version, and would crash. Configure the subject so that the registry refuses the second step, and
keeps all its other promises.
"""

# %%
...  # your code

check("15.2", schemas)

# %% [markdown]
"""
<details><summary>Solution</summary>

```python
schemas.set_compatibility("orders-value", "FULL_TRANSITIVE")
check("15.2", schemas)
```

Choose a transitive level if consumers can be several versions behind, or read a topic from its
beginning.
</details>
"""
