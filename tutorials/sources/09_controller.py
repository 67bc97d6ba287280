# %% [markdown]
"""
# 9. Electing a controller: majorities and Raft

> **How do machines that can fail agree on one decision?**

![A cluster, with the controller in orange](figures/09.svg)

**At the end of this chapter,** machines that run your code agree on one leader and one log,
although they crash and their messages are lost or late.

When a leader fails, an in-sync replica becomes the new leader (chapter 8). But which component
decides this? If two replicas both thought that they were the leader, they would assign the same
offsets to different records. So there must be exactly one decision, and a single machine must not
make it, because this machine can fail, too.

In Kafka, the **controller** makes these decisions. In old versions, it was elected with ZooKeeper,
a separate system. Today, several machines elect it among themselves. In large Kafka clusters, these
are separate machines. In minikafka, the brokers elect the controller, and it is one of them.

(Do not confuse the controller with the group coordinator of chapter 7, which only manages consumer
groups. The [glossary](../docs/glossary.md#easily-confused) lists more pairs of this kind.)

You write this election: eight functions, which have 31 lines in our solution. A checker plays
thousands of crashes and late messages against them, and tells you the shortest story that it finds
in which they fail. Allow two to three hours. You do not need your broker of chapters 1 to 8.
"""

# %%
# Run this cell first: it sets up the chapter.
try:
    from minikafka.tutorials.support.kernel import set_up_kernel

    set_up_kernel()

    import matplotlib.pyplot as plt

    from minikafka.tutorials.support.classroom import GREEN, GREY, ORANGE
    from minikafka.tutorials.support.pictures import show_sequence
    from minikafka.tutorials.support.quorum import Quorum
    from minikafka.tutorials.support.workshop import (
        begin_chapter,
        check,
        check_chapter,
        use_solution,
    )
except ImportError as error:
    raise SystemExit(f"{error}. In the checkout, run: pip install '.[notebooks]'") from None

import random
from itertools import combinations

# %% [markdown]
"""
## Why a majority is enough

The machines that elect the controller are the **voters**. In a cluster of three brokers, all of
them are voters. A decision is valid when a majority of the voters has written it to disk, here two
of three.

This works because *any two majorities have at least one voter in common*. So when a new majority
forms, at least one of its voters knows each earlier decision.
"""

# %%
voters = {1, 2, 3, 4, 5}
majorities = [set(each) for each in combinations(voters, 3)]
print("majorities of five voters:", len(majorities))
print("pairs without a common voter:", sum(not a & b for a, b in combinations(majorities, 2)))

# %% [markdown]
"""
If the network is divided into two parts, at most one of them has a majority. Three voters tolerate
the failure of one, and five that of two. Four are not better than three, because a majority of four
is three.

## The Raft algorithm

**Raft** is an algorithm with which voters elect a leader and copy its log. The leader of the voters
is the controller, and the records in its log are its decisions. Raft makes three promises, and you
keep one in each part of this chapter:

1. Each epoch has at most one leader.
2. The logs agree: two logs that have the same record are equal up to this record.
3. A record that a leader has declared **committed** is never lost.

Voters that do nothing keep all three. So they also have to make **progress**: when the failures
end, any majority must be able to elect a leader and commit records.

(Kafka's words have several meanings. The leader of a *partition* is a different role with its own
epochs, and *committed* here is not related to committed offsets.)

## Your voter and the checker

The next cell writes the file my_voter.py. Open it beside this chapter. In a terminal, you get it
with `minikafka tutorial start 9 --exercise`, and test it with `minikafka tutorial check 9`. On the
documentation site, each part below has an editor, and you need to install nothing.
"""

# %%
begin_chapter(9)

# %% [markdown]
"""
Each function starts with a naive body, which works as long as nothing goes wrong. You need no
threads, sockets or clocks: the checker sends the messages, and calls one function at a time. Its
first argument, `me`, is the state of one voter:

| field | meaning | after a crash |
|---|---|---|
| `me.id` | its name, such as `"A"` | kept |
| `me.voter_count` | the number of voters, including this one: 3, 4 or 5 | kept |
| `me.disk.epoch` | the highest epoch that it knows, at first 0 | kept |
| `me.disk.voted_for` | the name of a voter, or `None` | kept |
| `me.disk.log` | a list of records, each with `epoch` and `value` | kept |
| `me.role` | `"follower"`, `"candidate"` or `"leader"` | `"follower"` |
| `me.votes` | a set, in which a candidate collects names | empty |
| `me.ends` | a dictionary, for a leader (part 2) | empty |

A voter can crash between any two calls. A message can be lost, arrive much later, or arrive twice.
The checker tries many orders of such events, and tests the promises after each one. When one is
broken, it leaves out events until only those that matter remain. Next time, it tries these first.
If you call `print` in a function, its output appears in the story.

## Part 1: one leader for each epoch

A voter cannot tell a dead leader from a slow one, so an old leader may still be running when a new
one is elected. Raft does not prevent that. Instead, it numbers the elections. This number is the
**epoch** (the Raft paper says *term*), and each message carries one.

- A voter that hears from no leader becomes a **candidate** in the next epoch, and votes for itself.
- Each voter has one vote in each epoch.
- A candidate with the votes of a majority is the leader of this epoch. A second leader would need
  a majority without a common voter, which does not exist.
- A voter that sees a higher epoch is out of date, whatever its role. It enters this epoch as a
  follower.

| you write | the checker calls it | it returns |
|---|---|---|
| `see_epoch(me, epoch)` | for each message that arrives, before any other function | nothing |
| `on_timeout(me)` | when a follower or a candidate has waited too long | nothing |
| `on_vote_request(me, request)` | when a candidate asks for a vote | `True` or `False` |
| `on_vote(me, vote)` | when the response arrives, perhaps much later | nothing |

After `on_timeout`, the checker sends the requests to the *other* voters. A request has `sender` and
`epoch`. A vote has `sender`, `epoch` and `is_granted`, which is false for a refusal. A granted vote
has the epoch of the request, and a refusal has that of the voter. To win, set `me.role` to
`"leader"`.

First watch the naive voter fail. Then correct it and check again, until part 1 is "ok". The story
after that belongs to the next part.
"""

# %%
check_chapter(9)

# %% [markdown]
'''
<!-- exercise: 9.1 -->

<details><summary>Solution</summary>

```py
def see_epoch(me: Voter, epoch: int) -> None:
    """React to the epoch of a message, before another function handles it."""
    if epoch > me.disk.epoch:
        me.disk.epoch = epoch
        me.disk.voted_for = None
        me.role = "follower"


def on_timeout(me: Voter) -> None:
    """Start an election. The vote requests are sent afterwards."""
    me.disk.epoch += 1
    me.disk.voted_for = me.id
    me.role = "candidate"
    me.votes = {me.id}


def on_vote_request(me: Voter, request: Request) -> bool:
    """Return whether the sender gets this voter's vote in request.epoch."""
    if request.epoch < me.disk.epoch or me.disk.voted_for not in (None, request.sender):
        return False
    me.disk.voted_for = request.sender
    return True


def on_vote(me: Voter, vote: Vote) -> None:
    """Count a vote, and become the leader if the election is won."""
    if me.role == "candidate" and vote.epoch == me.disk.epoch and vote.is_granted:
        me.votes.add(vote.sender)
        if len(me.votes) > me.voter_count // 2:
            me.role = "leader"
```

The vote is on the disk, so that a crash does not give the voter a second one. It refuses requests
of older epochs, because it no longer knows its vote in them. A set counts a repeated vote once.
The test of the role only saves work: votes of the current epoch are valid in any role.

This puts the solution into your file, and keeps a copy of the file:

```python
use_solution("see_epoch", "on_timeout", "on_vote_request", "on_vote")
```
</details>

## Part 2: logs that agree

Now leaders append records. The checker does this for you, and each new leader appends one at once.
In a story, `2b` is the record `b`, which the leader of epoch 2 wrote. The other voters fetch the
records, like the followers of chapter 8.

A leader can be replaced before its last records are copied. So a follower can have `[1a 1b]` when
its leader has `[1a 2c 2d]`: their logs **diverge**. The leader's log counts, and `1b` has to go.

They can find this out without comparing whole logs. An epoch has one leader, which writes each
offset once, so two records with the same offset and the same epoch are the same. And if followers
only append to a log that agrees with the leader's, all records before these two are equal as well.

The given function `position(log)` returns the named tuple `(last_epoch, end)`: the epoch of the
last record, and the number of records. That is `(1, 2)` for `[1a 1b]`, and `(0, 0)` for an empty
log. Each request has the position of its sender's log in `request.position`.

- **`on_fetch(me, request)`** runs only on a leader. If the follower's log is a prefix of the
  leader's, it returns the list of the records after it, which may be empty. It also stores the end
  of this log in `me.ends[request.sender]`, for part 3. Otherwise, it returns `None`.
- **`on_records(me, response)`** runs on the follower, and changes its log. `response.records` is
  what `on_fetch` has returned, or only the start of that list. `None` says that the follower's last
  record is not in the leader's log. The follower fetches again and again, so one response need not
  repair everything.

A response also has the leader's `sender` and `epoch`, and the `position` of the request. Much can
happen while it is on its way. One more rule applies: a voter does not change its log for the leader
of an epoch that it has left.
'''

# %%
check_chapter(9)

# %% [markdown]
'''
<!-- exercise: 9.2 -->

<details><summary>Solution</summary>

```py
def on_fetch(me: Voter, request: Request) -> list[Record] | None:
    """Return the records that the sender lacks; None if its log diverges."""
    end = request.position.end
    if position(me.disk.log[:end]) != request.position:
        return None
    me.ends[request.sender] = end
    return me.disk.log[end:]


def on_records(me: Voter, response: Response) -> None:
    """Bring this voter's log closer to that of the leader."""
    if response.epoch < me.disk.epoch or response.position != position(me.disk.log):
        return
    if response.records is None:
        me.disk.log.pop()
    else:
        me.disk.log += response.records
```

A response is only valid for the log that the request described. This follower deletes one record
for each response. A real leader says where the epoch ends, as in chapter 8, which saves requests.

This puts the solution into your file, and keeps a copy of the file:

```python
use_solution("on_fetch", "on_records")
```
</details>

## Part 3: nothing committed is lost

Followers now delete records. So when may the controller act on a decision? Only when every future
leader is certain to have it. Two rules ensure this together:

- A leader commits a record only when a majority has it.
- A voter refuses a candidate whose log is behind its own.

Each winner needs a vote from the majority that has the record. It is up to you to find out what
"behind" has to mean: is `[1a 1b 1c]` behind `[1a 2d]`, or ahead of it?

- **`is_up_to_date(me, request)`** returns whether the candidate's log, at `request.position`, is
  good enough. From now on, the checker calls it before `on_vote_request`, and refuses the vote for
  you if it returns `False`.
- **`commit_offset(me)`** runs on the leader after each fetch. It returns how many records, from the
  start of the log, are safe. `me.ends` has an entry for each *other* voter, which is 0 right after
  the election. The checker keeps the highest result, so 0 means "nothing new".

The first rule says "only when", and not "as soon as". When your code follows both rules, the
checker has one more story for you. Read it slowly: it is the best-known trap in Raft.
'''

# %%
check_chapter(9)

# %% [markdown]
'''
<!-- exercise: 9.3 -->

<details><summary>Solution</summary>

```py
def is_up_to_date(me: Voter, request: Request) -> bool:
    """Return whether a candidate's log is good enough for this voter's vote."""
    return request.position >= position(me.disk.log)


def commit_offset(me: Voter) -> int:
    """Return how many records this leader can commit; 0 if none."""
    ends = sorted([len(me.disk.log), *me.ends.values()], reverse=True)
    end = ends[me.voter_count // 2]
    return end if position(me.disk.log[:end]).last_epoch == me.disk.epoch else 0
```

Tuples compare the last epochs first, and then the lengths. A long log may only be the work of an
old leader that reached no other voter.

But then a record of an old epoch is not safe even on a majority: a candidate whose log ends with a
newer epoch gets their votes without it. So a leader counts copies only for records of its own
epoch, and such a record commits all before it. That is why each new leader appends one at once.
The story is figure 8 in the Raft paper.

This puts the solution into your file, and keeps a copy of the file:

```python
use_solution("is_up_to_date", "commit_offset")
```
</details>

When all three parts are "ok", you have written the core of Raft. A search is not a proof, though:
it shows that your voter survives these schedules, and the common voter of two majorities is the
reason why it survives all others.
'''

# %%
check_chapter(9)

# %% [markdown]
"""
## The same rules in the full broker

| your function | in minikafka |
|---|---|
| `see_epoch` | `broker/raft/raft.py::Raft._handle_message` |
| `on_timeout` | `broker/raft/raft.py::Raft._start_pre_vote` |
| `on_vote_request` | `broker/raft/raft.py::Raft._handle_vote_request` |
| `is_up_to_date` | `broker/raft/raft.py::Raft._may_support` |
| `on_vote` | `broker/raft/raft.py::Raft._handle_vote_response` |
| `on_fetch` | `broker/raft/leader.py::Leader.handle_fetch` |
| `on_records` | `broker/raft/raft.py::Raft._handle_fetch_response` |
| `commit_offset` | `broker/raft/leader.py::Leader._advance_high_watermark` |

Put your file beside three of them, and find each of your conditions:
"""

# %%
from inspect import getsource

from minikafka.broker.raft.leader import Leader
from minikafka.broker.raft.raft import Raft

print(getsource(Raft._handle_vote_request))
print(getsource(Raft._may_support))
print(getsource(Leader._advance_high_watermark))

# %% [markdown]
"""
Two things are new. A real disk takes time, so the response waits until the vote is saved. And an
election begins with a **pre-vote**: a voter first asks whether it *would* get the votes (it is
*prospective*). Voters that still hear from the leader refuse. Your voter lacks this, so one with a
bad connection can depose a working leader again and again.

## Run an election

Now add time. The class `broker/raft/raft.py::Raft` also decides when a voter has waited too long.
Like your functions, it uses no clock, no network and no disk. It receives events and the time, and
returns what to do. So a notebook can simulate three voters.
`tutorials/support/quorum.py::Quorum` delivers the messages between them, each in 5 ms. Its `step`
advances the time to the next event, and `run_until` prints each change of a voter's state.

Now the voters elect a leader. It makes a decision, and then it fails:
"""

# %%
random.seed(9)
quorum = Quorum()
quorum.run_until(2500)

first = quorum.leader()
quorum.propose("orders-0 is led by 2")
quorum.run_until(3000)

print(f"{quorum.now:5} ms: voter {first} FAILS")
del quorum.voters[first]
quorum.run_until(6000)
print("batches on the remaining disks:", [len(quorum.disks[n]) for n in quorum.voters])

# %% [markdown]
"""
The remaining voters notice the failure and elect a new leader in a higher epoch. It has the
committed decision. During the election, which takes a second or two, the cluster cannot make new
decisions. (Each disk has three batches, because each new leader first writes a batch of its own.)

A voter is *unattached* as long as it does not know the leader of its epoch. It asks the other
voters until one of them responds that it is the leader.

## Why voters wait for a random time

If all voters started an election at the same moment, each would vote for itself, and none would
have a majority. With equal waiting times, this would happen again and again. Therefore a part of
the waiting time is random. How large should it be?

In the next cell, leaders fail, and we measure how long it takes until there is a new one:
"""


# %%
def time_to_replace(spread_ms):
    """Return the time in seconds from the failure of a leader until there is a new one."""
    quorum = Quorum(spread_ms)
    while quorum.leader() is None or quorum.now < 10_000:
        quorum.step()
    failed_at = quorum.now
    del quorum.voters[quorum.leader()]
    while quorum.leader() is None:
        quorum.step()
    return (quorum.now - failed_at) / 1000


spreads = [10, 20, 50, 200, 1000, 3000]
times = {spread: sorted(time_to_replace(spread) for _ in range(100)) for spread in spreads}

figure, axes = plt.subplots(figsize=(7, 3.2))
for rank, color, name in ((50, GREEN, "half of the elections"), (90, ORANGE, "nine of ten")):
    axes.plot(spreads, [each[rank] for each in times.values()], "o-", color=color, label=name)
axes.axhline(1, color=GREY, linestyle=":", label="fixed part of the waiting time")
axes.set(
    xscale="log",
    xlabel="random part of the waiting time (ms)",
    ylabel="time until there is a new leader (s)",
)
axes.set_xticks(spreads, labels=spreads)
axes.set_ylim(bottom=0)
axes.set_title("Replacing a failed leader", fontsize=10)
axes.legend(fontsize=8)
axes.grid(alpha=0.3)

# %% [markdown]
"""
If the random part is small, the remaining voters sometimes start at the same moment, and have to
try again after another second. If it is large, they wait longer than necessary. Messages take 5 ms
in this simulation. On a slower network, the waiting times must differ more. minikafka's voters wait
between one and two seconds for a silent leader, and less if its connection closes.
[The controller](../docs/controller.md) has a diagram of their states.

## The metadata log

The decisions of the controller are records in the **metadata log**: a topic was created, broker 3
is available, broker 2 is the leader of `orders-0` in epoch 5, and its in-sync replicas are 2 and 3.
This is a log as in chapter 1, and the voters store copies of it. All brokers read it, so all know
the state of the cluster. This is what happens when broker 2, the leader of `orders-0`, fails:
"""

# %%
show_sequence(
    ["broker 1: controller", "metadata log", "broker 3"],
    [
        (2, 0, "heartbeat"),
        (0, 0, "no heartbeat from broker 2"),
        (0, 1, "orders-0: leader 3, epoch 6"),
        (1, 1, "on the disks of a majority"),
        (1, 2, "orders-0: leader 3, epoch 6"),
        (2, 2, "accepts records for orders-0"),
    ],
)

# %% [markdown]
"""
**Try it in your browser:** run `minikafka cluster --ui` in a terminal, and open the address
that it prints. The [live picture](../docs/ui.md#live-picture) shows the replicas of a partition,
and has buttons that kill brokers. Kill the controller: another voter takes over, and the page
*Events* lists the decisions with their reasons. Then kill a second broker, and compare what happens
with exercise 3. The next chapter kills brokers while a producer writes.

The repository has [fifteen scripts](../tests/broker/raft/scripts/README.md)
that show every message of one case each, such as a split vote or diverging logs.
If you build the documentation site, it has [a simulated election](../docs/browser.md#controller).

## What to remember

- Any two majorities have a common voter. So there is at most one leader per epoch, and no committed
  decision is lost.
- If the controller fails, a majority of the voters elects another one, which has all committed
  decisions.
- A vote is on the disk before it is sent, and epochs make late messages harmless.
- A leader commits by counting copies only for records of its own epoch.
- Random waiting times prevent voters from blocking each other.

## In Apache Kafka

- **This is KRaft**, Kafka's variant of Raft. Since Kafka 4.0, there is no ZooKeeper any more: one
  system less to operate, and the next controller already has the metadata.
- **Controllers have their own machines.** A production cluster has three or five nodes with
  `process.roles=controller`, however many brokers it has.
- **Only the metadata uses majorities.** Partitions use in-sync replicas (chapter 8). To survive two
  failures without losing a record, a majority needs five copies, and in-sync replicas need three.

## Exercises

**1.** How many voters may fail, so that the others can still make decisions? Complete the function.
"""


# %%
def may_fail(voters):
    """Return how many of this number of voters may fail."""
    ...  # your code


check("9.1", may_fail)

# %% [markdown]
"""
<details><summary>Solution</summary>

A majority must remain: more than half of the voters.

```python
def may_fail(voters):
    return (voters - 1) // 2


check("9.1", may_fail)
```

Four voters tolerate as many failures as three, so clusters have an odd number of voters.
</details>

**2.** Five voters have these logs, and B is the leader of epoch 2:

```text
A [1a 1b 1c]    B [1a 2d 2e]    C [1a 2d]    D [1a 1b]    E [1a]
```

B crashes and starts again. Which voters can win the next election? And which ones could win it if E
had copied `2d` before the crash?
"""

# %%
can_win = ...  # your answer, such as {"A", "B"}
can_win_later = ...  # if E has [1a 2d]

check("9.2", (can_win, can_win_later))

# %% [markdown]
"""
<details><summary>Solution</summary>

A candidate needs three votes, including its own, from voters whose logs are not ahead of its log.
From behind to ahead, the order is E, D, A, C, B. With the copy, it is D, A, then C and E, then B:

```python
can_win = {"A", "B", "C"}
can_win_later = {"B", "C", "E"}

check("9.2", (can_win, can_win_later))
```

At first A can win with the votes of D and E, and then `2d` is deleted. Once three voters have `2d`,
every possible winner has it. That is why B may commit it then, and not earlier. `2e` can be lost in
both cases.
</details>

**3.** Two of three voters fail. Which voter is the leader half a minute later? Write your
prediction first, then simulate it as in the section "Run an election".
"""

# %%
prediction = ...  # 1, 2, 3 or None

check("9.3", prediction)

# %% [markdown]
"""
<details><summary>Solution</summary>

```python
quorum = Quorum()
quorum.run_until(2500)
for n in [n for n in quorum.voters if n != quorum.leader()]:
    del quorum.voters[n]
quorum.run_until(30_000)
check("9.3", quorum.leader())
```

There is no leader, even if the remaining voter was the leader before. It stops leading when it does
not hear from a majority. Without one, it could not commit a decision anyway. Resigning tells the
brokers to look for another controller, which the other part of a divided network may have elected.
</details>
"""
