# %% [markdown]
"""
# 7. Consumer groups and rebalancing

> **How do several consumers share the work?**

![A cluster, with the group in orange](figures/07.svg)

**At the end of this chapter,** several consumers share the records of your broker. One takes over
when another fails, and continues at the offset that the other has committed.

If one consumer is too slow, several can share the work: each reads a part of the records, and if
one fails, the others take over its part. These consumers are a
[consumer group](../docs/glossary.md#consumer). The broker has to store how far a group has read,
and to distribute the work among its members.
"""

# %%
# Run this cell first: it sets up the chapter.
try:
    from minikafka.tutorials.support.kernel import set_up_kernel

    set_up_kernel()

    import confluent_kafka

    from minikafka.tutorials.support.classroom import Broker, live_picture
    from minikafka.tutorials.support.group_members import GroupMembers
    from minikafka.tutorials.support.joining import watch_join
    from minikafka.tutorials.support.pictures import show_sequence, show_timelines
    from minikafka.tutorials.support.workshop import (
        MyBroker,
        begin_chapter,
        check,
        check_chapter,
        use_solution,
    )
except ImportError as error:
    raise SystemExit(f"{error}. In the checkout, run: pip install '.[notebooks]'") from None

import asyncio
import time

# %% [markdown]
"""
## Committed offsets

A consumer that starts again has to continue at the right record. In chapter 6, it saved its offset
itself. Usually, it regularly sends the offset to the broker instead. This is the
[committed offset](../docs/glossary.md#consumer) of the group: the offset of the next record that
the group will read in a partition. Any member can continue there, also on another machine.

Where does the broker store these offsets? It already has something that survives a crash: a log. So
each commit is a record. Its key consists of the group, the topic and the partition, and its value
is the offset. Later commits have the same key, and the last one counts:
"""

# %%
commits = [
    (b'["kitchen", "orders", 0]', b"3"),
    (b'["kitchen", "orders", 1]', b"8"),
    (b'["kitchen", "orders", 0]', b"5"),
]
dict(commits)

# %% [markdown]
"""
## Partitions distribute the work

A group distributes *partitions*, not single records. Each partition belongs to one member of the
group at a time. This has three consequences:

- One committed offset per partition is enough to store the progress of the group.
- A producer computes the partition from the key of a record (chapter 0). So records with the same
  key are in the same partition, and are processed in order.
- A topic with two partitions keeps at most two members busy. A third has nothing to do.
  (Chapter 13 shows a kind of group without this limit.)

When a member joins, leaves or fails, the partitions have to be distributed again. This is a
[rebalance](../docs/glossary.md#consumer).

## The classic group protocol

One broker manages the group. It is the [group coordinator](../docs/glossary.md#consumer). In this
example, ann is the only member, and ben joins:
"""

# %%
show_sequence(
    ["ann", "coordinator", "ben"],
    [
        (2, 1, "JoinGroup"),
        (1, 1, "waits for ann"),
        (0, 1, "Heartbeat"),
        (1, 0, "rebalance in progress"),
        (0, 1, "JoinGroup"),
        (1, 2, "generation 2, members ben and ann"),
        (1, 0, "generation 2, group leader ben"),
        (0, 1, "SyncGroup"),
        (1, 1, "waits for ben"),
        (2, 2, "assigns the partitions"),
        (2, 1, "SyncGroup: ben 0, ann 1"),
        (1, 2, "partition 0"),
        (1, 0, "partition 1"),
    ],
)

# %% [markdown]
"""
1. **JoinGroup.** Each member sends the names of its topics. The coordinator waits until all members
   have joined again, and then responds to all of them. It makes one of them the **group leader**,
   and sends it the list of members. Your broker takes the first that has joined, here ben; the full
   broker keeps the previous leader if it can.
2. **SyncGroup.** The group leader assigns the partitions and sends the result to the coordinator.
   The others send a SyncGroup request, too, and the coordinator responds with their partitions.

Between rebalances, each member sends **Heartbeat** requests. The coordinator cannot send a request
to a client. So it uses the response to a heartbeat to tell ann that she has to join again.
Heartbeats also show that a member is alive: after a time without one, the **session timeout**, the
coordinator removes the member.

A busy member may keep sending heartbeats, but not join again. The coordinator waits for it up to
the **rebalance timeout**, and then continues without it. Consumers send their
`max.poll.interval.ms` as this timeout, five minutes by default, and the highest one in the group
counts. So one slow member can hold up a rebalance for that long. Your broker speaks the first
version of JoinGroup, in which the session timeout serves for both.

Each rebalance starts a new **generation** of the group. Commits contain the member's id and its
generation. The coordinator rejects a commit if it does not know the member, or else if the
generation is an older one. So a member cannot overwrite the offsets of its successor.

In this protocol, a client assigns the partitions, and the broker only forwards the result. (The
group leader is a client. Do not confuse it with the leader of a partition, which is a broker:
[easily confused terms](../docs/glossary.md#easily-confused).) In a newer protocol, the coordinator
assigns the partitions. You will compare the two below.

## Your broker: committed offsets and groups
"""

# %%
begin_chapter(7)

# %% [markdown]
'''
### Your turn: committed offsets

A client first asks for the address of the coordinator, which is your only broker. Then it commits.
The given `offset_commit` makes each commit a record in the log `committed-offsets`:

```py
def offset_commit(request: Fields) -> Fields:
    """Store the offsets at which a group continues. They are records in a log of their own."""
    group, member_id = groups[request.group], request.member_id
    error = group.check(member_id, request.generation) if member_id else NO_ERROR

    def answer(topic: str, sent: Fields) -> Fields:
        if error != NO_ERROR:
            return Fields(error=error)
        key = json.dumps([request.group, topic, sent.partition]).encode()
        batch = encode_batch([(key, b"%d" % sent.offset)])
        return store(open_log("committed-offsets", 0), batch, ACKS_ALL, timeout_ms=5000)

    return for_each_partition(request, answer)
```

When a consumer starts, it asks for these offsets with OffsetFetch, which calls your function:

```py
def committed_offset(group: str, topic: str, partition: int) -> int:
    """Return the offset that `offset_commit` has stored last for this partition; otherwise -1."""
    ...
```

It has to work after a crash, so the log is all that you have. A group can also move its offset
back, to read records again.

### Your turn: the members of a group

A `Group` knows the `members` of the current `generation`, and the `next_members` that have joined
for the next one. Both are dictionaries from an id to a `Member`, which has a session timeout
`timeout_s` and the time `last_seen_s` of its last request. Three methods are given:

```py
    def start_rebalance(self) -> None:
        """Let all members join again."""
        self.is_stable = False
        changed.notify_all()
```

```py
    def start_generation(self) -> None:
        """Replace the members by those that have joined again."""
        self.generation += 1
        self.members, self.next_members, self.is_stable = self.next_members, {}, True
        for member in self.members.values():
            member.last_seen_s = time.monotonic()
        changed.notify_all()
```

```py
    def remove(self, member_id: str) -> None:
        """Remove a member. The others have to join again, to share its partitions."""
        self.members.pop(member_id, None)
        self.start_rebalance()
```

The given `join_group` calls your `join`, and then responds with the generation:

```py
    def join(self, member_id: str, member: Member) -> None:
        """Add a member to the next generation, and return when this generation has started.

        It starts when all current members have joined again, or after the timeout of this member.
        """
        ...
```

This is the centre of the protocol. A join starts a rebalance, and waits as `fetch` does. Several
requests wait in this method at the same time, each in its own thread, and they must all end up in
the *same* new generation. Remember that the group can change while you wait.

```py
    def check(self, member_id: str, generation: int) -> int:
        """Note that a member is alive, and remove those that were silent for their timeout.

        Return UNKNOWN_MEMBER, ILLEGAL_GENERATION, or NO_ERROR for a member of this generation.
        """
        ...
```

The broker has no timer. Instead, this method runs for each heartbeat, commit and SyncGroup request
of any member. Its errors protect the group from a member that was paused and believes that it still
has its partitions. A member that is not in the group is unknown, whatever its generation.

```py
HEARTBEAT_REQUEST = layout("group:string generation:int32 member_id:string")
```

```py
def heartbeat(request: Fields) -> Fields:
    """Tell a member if it is not in this generation, or else if the group is REBALANCING."""
    ...
```

The response has one field, `error`, and `groups[request.group]` is the group. This response is the
only way in which the coordinator can tell a member to join again.

`sync_group` and `leave_group` are given. `sync_group` waits until the group leader has sent the
assignments, which are only bytes for the broker.

<details><summary>Solution</summary>

```py
def committed_offset(group: str, topic: str, partition: int) -> int:
    """Return the offset that `offset_commit` has stored last for this partition; otherwise -1."""
    batches = read_entries(open_log("committed-offsets", 0).file)
    committed = dict(record for _, batch in batches for record in decode_batch(batch))
    return int(committed.get(json.dumps([group, topic, partition]).encode(), -1))
```

```py
    def join(self, member_id: str, member: Member) -> None:
        """Add a member to the next generation, and return when this generation has started.

        It starts when all current members have joined again, or after the timeout of this member.
        """
        generation = self.generation
        self.next_members[member_id] = member
        self.start_rebalance()

        def is_complete() -> bool:
            return self.generation > generation or self.members.keys() <= self.next_members.keys()

        changed.wait_for(is_complete, member.timeout_s)
        if self.generation == generation:  # The first request that continues starts the next one.
            self.start_generation()
```

```py
    def check(self, member_id: str, generation: int) -> int:
        """Note that a member is alive, and remove those that were silent for their timeout.

        Return UNKNOWN_MEMBER, ILLEGAL_GENERATION, or NO_ERROR for a member of this generation.
        """
        now_s = time.monotonic()
        if member_id in self.members:
            self.members[member_id].last_seen_s = now_s
        for each, member in list(self.members.items()):
            if now_s - member.last_seen_s > member.timeout_s:
                self.remove(each)
        if member_id not in self.members:
            return UNKNOWN_MEMBER
        return NO_ERROR if generation == self.generation else ILLEGAL_GENERATION
```

```py
def heartbeat(request: Fields) -> Fields:
    """Tell a member if it is not in this generation, or else if the group is REBALANCING."""
    group = groups[request.group]
    error = group.check(request.member_id, request.generation)
    return Fields(error=error or (NO_ERROR if group.is_stable else REBALANCING))
```

This puts the solutions into your file, and keeps a copy of it. Leave out those that you have:

```python
use_solution("committed_offset", "Group.join", "Group.check", "heartbeat")
```
</details>
'''

# %%
check_chapter(7, must_pass="all")

# %% [markdown]
"""
## A consumer continues after a crash

A producer writes five records. A consumer reads three of them, commits its offset and stops. Then
we kill your broker and start it again:
"""

# %%
broker = MyBroker()
options = {"bootstrap.servers": broker.bootstrap_servers, "log_level": 0}  # do not log the crash
producer = confluent_kafka.Producer(options)
for number in range(5):
    producer.produce("orders", b"order %d" % number, partition=0)
producer.flush(10)


def read(count):
    """Read some records as the group kitchen, and commit the offset."""
    consumer = confluent_kafka.Consumer(
        {
            **options,
            "group.id": "kitchen",
            "enable.auto.commit": False,
            "auto.offset.reset": "earliest",  # start at offset 0 if nothing is committed
        }
    )
    consumer.subscribe(["orders"])
    records = consumer.consume(count, timeout=30)
    consumer.commit(asynchronous=False)
    consumer.close()
    return [record.value().decode() for record in records]


print("before the crash:", read(3))
broker.kill()
broker.start()
print("after the crash: ", read(2))

# %% [markdown]
"""
The second consumer continues with the fourth record. You can also try this in three terminals:

```sh
python my_broker.py 9092
seq 5 | kcat -b 127.0.0.1:9092 -P -t orders
kcat -b 127.0.0.1:9092 -X auto.offset.reset=earliest -G kitchen orders
```

`auto.offset.reset` says where a group starts that has not committed an offset yet. By default, this
is the end of the log, so the group would only read new records.

The numbers may arrive in another order, such as 1, 3, 4, 2, 5. kcat spreads records without a key
over both partitions, and only the records of one partition keep their order.

## Members join and fail

Now three consumers of confluent-kafka share the two partitions of `orders`. Each runs in a process
of its own, so that we can kill one. They use a session timeout of 2 s. The code is in
`tutorials/support/group_members.py::run_member`.
"""

# %%
with GroupMembers(broker.bootstrap_servers, "orders") as group:
    for member in ("ann", "ben", "cat"):
        group.start(member)
        print(f"{member} starts, {group.wait()}")

    time.sleep(1)
    reader = next(member for member, partitions in group.partitions.items() if partitions)
    group.kill(reader)
    print(f"{reader} is killed, {group.wait()}")

    picture = group.picture()
picture

# %% [markdown]
"""
The picture has a row for each partition. The colour shows which member reads it, and in the white
gaps no member does.

- **A member joins.** All members give up their partitions and get new ones. Each learns about it
  with its next heartbeat, and then waits until the others have learned about it, too. So the gaps
  are shorter than a second. Of the three members, one has no partition.
- **A member is killed.** The broker does not notice this immediately. It removes the member after
  the session timeout of 2 s, and starts a rebalance. Until then, no member reads its partition. Now
  both remaining members have one.

### Dead or slow

Clients send heartbeats in the background, also while your code processes a record. So the session
timeout does not notice a member that is slow or stuck. A second limit does, after which the client
itself leaves the group (chapter 0):

| setting | default | the member loses its partitions if | typical cause |
|---|---|---|---|
| `session.timeout.ms` | 45 s | the coordinator gets no heartbeat | a crash, a network failure |
| `max.poll.interval.ms` | 5 min | your code does not ask for records | slow or stuck processing |

With a shorter session timeout, the group replaces failed members earlier, but a short network
failure already causes a rebalance. If slow processing causes rebalances, a longer session timeout
does not help: take fewer records at a time, or raise `max.poll.interval.ms`.

## The full broker

`broker/group/classic/group.py::ClassicGroup` has the same task as your `Group`. It uses no clock
and no sockets: each method receives the time, and returns the responses to send. So tests can run
through every order of events in milliseconds. It does more than yours:

- It waits for a moment before the first generation, so that members that start together need only
  one rebalance.
- It stores the members in a log, too. So another broker can become the coordinator (chapter 10).
- It has a timer, and notices that a member has failed even if no other member sends a heartbeat.

The full broker stores committed offsets in the topic `__consumer_offsets`. It removes old commits
with the same key, which is called [compaction](../docs/glossary.md#log). Yours keeps them all, and
reads them all for each OffsetFetch request.

You can watch a group in the web UI. This cell starts a full broker, and the group `kitchen` reads
three of five records there:
"""

# %%
full_broker = Broker()
options = {"bootstrap.servers": full_broker.bootstrap_servers, "log_level": 0}
producer = confluent_kafka.Producer(options)
for number in range(5):
    producer.produce("orders", b"order %d" % number, partition=0)
producer.flush(10)
read(3)
live_picture(full_broker, "orders")

# %% [markdown]
"""
When you run the cell, it prints an address. Open it beside the notebook. The
[live picture](../docs/ui.md#live-picture) shows the records of `orders-0`, and the page *Groups*
shows the committed offset of `kitchen`. Run `read(2)` in a new cell, and watch it move.

## How long does a join pause the others?

So far, all members have given up all partitions in each rebalance. This is called **eager**
rebalancing. There are two other ways: **cooperative** rebalancing, and the newer **consumer
protocol** (KIP-848).

Compare them on the full broker. ann and ben read three partitions each, and cat joins. ben is
busy: he needs 1 s to finish his work before he gives up a partition. Predict: how many partitions
have to move, and does ann have to wait for ben? The code is in
`tutorials/support/joining.py::watch_join`.

The cell runs the three experiments at the same time, with Python's `asyncio`. `watch_join` is
defined with `async def`, so calling it only creates a *coroutine*: a call that can pause. `await`
runs a coroutine and returns its result. While one waits, for example for the broker, the others
continue in the same thread, and `asyncio.gather` waits for all of them. Later chapters also use
`async with` and `async for`, which are `with` and `for` that can wait in this way. A notebook
allows `await` in any cell; a script needs `asyncio.run(main())`.
"""

# %%
ways = {
    "classic, eager": {"partition_assignment_strategy": "sticky"},
    "classic, cooperative": {"partition_assignment_strategy": "cooperative-sticky"},
    "consumer protocol": {"group_protocol": "consumer"},
}
joins = await asyncio.gather(
    *(watch_join(full_broker.bootstrap_servers, **way) for way in ways.values())
)
bars = {}
for name, join in zip(ways, joins, strict=True):
    print(f"{name + ':':22}{join}")
    bars[name] = join.bars()
show_timelines(bars, "partition", rows=6)

# %% [markdown]
"""
ann is blue, ben orange and cat green; cat starts at 0 s. Only two partitions move, but the white
gaps differ:

- **Eager.** All six partitions pause. The next generation starts when *all* members have joined
  again, so ann reads nothing until ben is ready.
- **Cooperative.** Members keep their partitions while they join again, and then give up only those
  that move. A second rebalance gives these to cat. It also waits for all members, so ben can still
  delay the partition that ann has given up.
- **Consumer protocol.** There is no JoinGroup, and no moment at which all members have to meet. The
  coordinator computes the assignment, and tells each member its part in the response to a
  heartbeat. When ann reports that she has given up a partition, cat gets it with its next
  heartbeat, whatever ben does. minikafka asks cat for one every 50 ms, Apache Kafka every 5 s.

So the larger a group is, and the slower its slowest member, the more the newer ways help.
[Consumer groups](../docs/groups.md#the-consumer-protocol) has the details.

## Rolling deployments of consumers

To deploy a new version, you replace the members one after the other. Each one leaves and joins, so
ten members cause twenty rebalances. With eager rebalancing, each of them pauses the whole group.
Choose cooperative rebalancing or the consumer protocol, and only the partitions that move pause.

On SIGTERM, a member should finish its current records, commit, and close its consumer. Give it
enough time for that. If it is killed instead, its partitions wait for the session timeout, and its
successor repeats the records since the last commit.

If restarts are quick, give each member a fixed `group.instance.id`, and a session timeout above the
time of a restart. Its partitions then wait for it without a rebalance, but a real failure is also
noticed later. In any case, let the lag fall before you replace the next member. Both versions run
side by side for a while, so both must be able to read all records (chapter 15).

## What to remember

- A committed offset is the offset of the next record that a group will read. It is stored in a log.
- A group distributes partitions. Each has one member at a time, and additional members are idle.
- In a classic rebalance, all members join again, and then one of them assigns the partitions. With
  the consumer protocol, the coordinator assigns them, and only those that move pause.
- A member that leaves is replaced immediately. A member that fails is replaced after its session
  timeout, and a slow one after `max.poll.interval.ms`.

## In Apache Kafka

- **Eager is still the default.** The Java consumer uses the classic protocol with the strategy
  `range`. Choose `group.protocol=consumer` for the newer protocol; the broker then sets the session
  timeout. For cooperative rebalancing with the classic one, choose the `CooperativeStickyAssignor`.
- **Topics cause rebalances, too**: when a member subscribes to others, or one gets more partitions.
  Before a member gives up a partition, it should commit what it has processed, or the next one
  repeats it. Clients call a function of yours at this moment (`on_revoke` in confluent-kafka).
- **A restart needs no rebalance** if each member has a fixed `group.instance.id`. Such a *static
  member* gets its partitions back if it returns within the session timeout.
- **In Kafka, committed offsets expire** when a group has been empty for seven days
  (`offsets.retention.minutes`). It then starts where `auto.offset.reset` says, by default at the
  end. minikafka has no such time limit unless you set the option.

## Exercises

Replace the `...` in each cell, and run the cell. It tells you whether your answer is right.

**1.** The group leader is a client, so you can write its part, too. Write a function that assigns
partitions to members. Each partition gets one member, and no member has more than one partition
more than another.
"""


# %%
def assign(members, partitions):
    """Return a dictionary: assign(["ann", "ben"], [0, 1, 2]) == {"ann": [0, 2], "ben": [1]}."""
    ...  # your code


check("7.1", assign)

# %% [markdown]
"""
<details><summary>Solution</summary>

```python
def assign(members, partitions):
    return {member: partitions[n :: len(members)] for n, member in enumerate(members)}


check("7.1", assign)
```

The example is one of several right answers. Kafka's strategies have the names `range`,
`roundrobin`, `sticky` and `cooperative-sticky`.
</details>

**2.** A topic has six partitions, each with the same number of records. A consumer can process 100
records per second, and 1,000 per second arrive. You start ten consumers in one group. How many
records per second does the group process?
"""

# %%
records_per_second = ...  # your answer

check("7.2", records_per_second)

# %% [markdown]
"""
<details><summary>Solution</summary>

Six consumers have one partition each, and four have none:

```python
records_per_second = 6 * 100

check("7.2", records_per_second)
```

More partitions would help, but then existing keys move to other partitions. So create more
partitions than you need at first. A consumer can also process records in several threads
(chapter 11), and in a share group all ten would be busy (chapter 13).
</details>

**3.** ann reads a partition, and the committed offset is 5. She processes the records 5 and 6, but
her computer stops for a minute before she commits. The coordinator removes her, and ben gets the
partition. He processes the records 5 to 8, and commits offset 9. Now ann's computer continues, and
she commits offset 7. Which offset does the group have now, and which records were processed twice?
"""

# %%
committed_offset = ...  # your answer
processed_twice = ...  # your answer, such as {1, 2}

check("7.3", (committed_offset, processed_twice))

# %% [markdown]
"""
<details><summary>Solution</summary>

ann is no longer in the group, so the coordinator rejects her commit as that of an unknown member.
But it cannot undo her work:

```python
committed_offset = 9
processed_twice = {5, 6}

check("7.3", (committed_offset, processed_twice))
```

If each record must have its effect only once, the program itself has to recognise repeated records.
</details>
"""
