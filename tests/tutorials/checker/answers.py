"""Answers to chapters 9 and 10: usual mistakes, and correct ones that are unlike ours."""

from minikafka.tutorials.checker.files import solved

MAJORITY = "len(me.votes) > me.voter_count // 2"
DIVERGES = "position(me.disk.log[:end]) != request.position"
IS_STALE = "response.position != position(me.disk.log)"
UP_TO_DATE = "request.position >= position(me.disk.log)"
MIDDLE = "ends[me.voter_count // 2]"
OWN_EPOCH = "position(me.disk.log[:end]).last_epoch == me.disk.epoch"
SLOWEST = "min(me.ends[each] for each in replicas)"
BOTH = "me.in_sync | me.proposed"
IS_CURRENT = "proposal.partition_epoch == current.partition_epoch"
JOINS_AT = "max(me.high_watermark, me.epoch_start)"
KIP_101 = """
def truncation_point(me, leader_log):
    return min(len(me.log), sum(each.epoch <= me.log[-1].epoch for each in leader_log if me.log))
#"""
ASKS_ONCE = """
def truncation_point(me, leader_log):
    asked = me.log[-1].epoch if me.log else -1
    found = max((each.epoch for each in leader_log if each.epoch <= asked), default=-1)
    return min(sum(each.epoch <= found for each in log) for log in (me.log, leader_log))
#"""

MISTAKES: dict[str, tuple] = {
    "votes-twice": (9, 1, " or me.disk.voted_for not in (None, request.sender)", ""),
    "vote-not-on-disk": (
        *(9, 1, "me.disk.voted_for =", "me.choice ="),
        *("me.disk.voted_for not", "getattr(me, 'choice', None) not"),
    ),
    "vote-in-a-global": (
        *(9, 1, "me.disk.voted_for", "CHOICES[me.id]"),
        *("# --- Part 1", "CHOICES = dict.fromkeys('ABCDE')  #"),
    ),
    "no-vote-for-itself": (9, 1, "voted_for = me.id", "voted_for = None"),
    "own-vote-not-counted": (9, 1, "{me.id}", "set()"),
    "half-is-a-majority": (9, 1, "len(me.votes) >", "len(me.votes) >="),
    "half-of-four-is-a-majority": (9, 1, MAJORITY, "len(me.votes) >= me.voter_count / 2"),
    "two-are-a-majority": (9, 1, MAJORITY, "len(me.votes) >= 2"),
    "needs-all-votes": (9, 1, MAJORITY, "len(me.votes) == me.voter_count"),
    "counts-a-vote-twice": (9, 1, "add(vote.sender)", "add(len(me.votes))"),
    "counts-an-old-vote": (9, 1, " and vote.epoch == me.disk.epoch", ""),
    "counts-a-refusal": (9, 1, " and vote.is_granted", ""),
    "keeps-old-votes": (9, 1, "me.votes = {me.id}", "me.votes.add(me.id)"),
    "does-not-step-down": (9, 1, '        me.role = "follower"\n', ""),
    "votes-in-an-old-epoch": (9, 1, "request.epoch < me.disk.epoch or ", ""),
    "votes-once-for-ever": (9, 1, "        me.disk.voted_for = None\n", ""),
    "forgets-at-each-message": (9, 1, "if epoch > me", "if epoch >= me"),
    "takes-any-epoch": (9, 1, "if epoch > me", "if epoch != me"),
    "same-epoch-again": (9, 1, "epoch += 1", "epoch += 0"),
    "never-votes": (9, 1, "return True", "return False"),
    "no-divergence-test": (9, 2, DIVERGES, "end > len(me.disk.log)"),
    "compares-last-epochs": (9, 3, DIVERGES, "end and request.position[0] != me.disk.epoch"),
    "sends-the-whole-log": (9, 2, "log[end:]", "log"),
    "takes-old-answer": (9, 2, "response.epoch < me.disk.epoch or ", ""),
    "deletes-for-an-old-leader": (
        *(9, 2, "response.epoch < me.disk.epoch or ", ""),
        *("    else:", "    elif response.epoch == me.disk.epoch:"),
    ),
    "appends-for-an-old-leader": (
        *(9, 2, "response.epoch < me.disk.epoch"),
        "(response.epoch < me.disk.epoch and response.records is None)",
    ),
    "appends-twice": (9, 2, f" or {IS_STALE}", ""),
    "never-truncates": (9, 2, "me.disk.log.pop()", "pass"),
    "compares-only-the-end": (9, 3, IS_STALE, "response.position.end != len(me.disk.log)"),
    "deletes-the-whole-log": (9, 3, "log.pop()", "log.clear()"),
    "counts-a-diverged-log": (
        *(9, 3, "        return None"),
        "        me.ends[request.sender] = min(end, len(me.disk.log))\n        return None",
    ),
    "counts-what-it-sends": (9, 3, "sender] = end", "sender] = len(me.disk.log)"),
    "ignores-the-logs": (9, 3, UP_TO_DATE, "True"),
    "longest-log-wins": (9, 3, UP_TO_DATE, "request.position.end >= len(me.disk.log)"),
    "only-last-epoch": (9, 3, UP_TO_DATE, "request.position[0] >= position(me.disk.log)[0]"),
    "length-before-epoch": (9, 3, UP_TO_DATE, "request[2][::-1] >= position(me.disk.log)[::-1]"),
    "newer-and-longer": (9, 3, UP_TO_DATE, f"{UP_TO_DATE} and request[2].end >= len(me.disk.log)"),
    "newer-or-longer": (9, 3, UP_TO_DATE, f"{UP_TO_DATE} or request[2].end > len(me.disk.log)"),
    "refuses-an-equal-log": (9, 3, "request.position >=", "request.position >"),
    "commits-alone": (9, 3, MIDDLE, "ends[0]"),
    "commits-with-two": (9, 3, MIDDLE, "ends[1]"),
    "commits-with-all": (9, 3, MIDDLE, "ends[-1]"),
    "commits-old-epoch": (9, 3, OWN_EPOCH, "True"),
    "waits-for-a-majority": (10, 1, SLOWEST, "sorted(me.ends.values())[1]"),
    "waits-for-nobody": (10, 1, SLOWEST, "len(me.log)"),
    "waits-for-all-replicas": (10, 1, SLOWEST, "min(me.ends.values())"),
    "acknowledges-alone": (10, 1, "len(me.in_sync) < me.min_in_sync", "False"),
    "needs-three-in-sync": (10, 1, "< me.min_in_sync", "<= me.min_in_sync"),
    "unclean-election": (10, 1, "in_sync & alive", "alive"),
    "unclean-as-last-resort": (10, 1, "in_sync & alive", "in_sync & alive or alive"),
    "elects-a-fenced-broker": (10, 1, "in_sync & alive", "in_sync"),
    "never-elects": (10, 1, "in_sync & alive", "[]"),
    "truncates-to-watermark": (10, 2, "return end\n", "return min(end, me.high_watermark)\n"),
    "truncates-to-leaders-end": (10, 2, "while end > 0", "while False"),
    "truncates-one-record": (10, 2, "while end > 0", "if end > 0"),
    "compares-values": (10, 2, "].epoch", "].value"),
    "keeps-a-newer-epoch": (10, 2, ".epoch != leader_log", ".epoch < leader_log"),
    "keeps-a-newer-epoch-under-c": (
        *(10, 2, ".epoch != leader_log", ".epoch < leader_log"),
        *("min(in_sync & alive", "max(in_sync & alive"),
    ),
    "truncates-as-in-kip-101": (10, 2, "# --- Part 3", KIP_101),
    "asks-only-once": (10, 2, "# --- Part 3", ASKS_ONCE),
    "truncates-everything": (10, 2, "return end\n", "return 0\n"),
    "shrinks-on-its-own": (10, 3, BOTH, "me.proposed or me.in_sync"),
    "forgets-the-joiner": (10, 3, BOTH, "me.in_sync"),
    "waits-for-everybody": (10, 3, BOTH, "set(me.ends)"),
    "obeys-a-zombie": (10, 4, IS_CURRENT, "True"),
    "compares-leaders": (10, 4, IS_CURRENT, "proposal.leader == current.leader"),
    "compares-leader-epochs": (10, 4, ".partition_epoch", ".leader_epoch"),
    "readmits-a-fenced-broker": (
        *(10, 4, IS_CURRENT),
        "proposal[1] == current[1] and len(proposal.in_sync ^ current.in_sync) == 1",
    ),
    "never-changes": (10, 4, IS_CURRENT, "False"),
    "joins-at-once": (10, 5, JOINS_AT, "0"),
    "joins-at-old-watermark": (10, 5, JOINS_AT, "me.high_watermark"),
    "joins-at-epoch-start": (10, 5, JOINS_AT, "me.epoch_start"),
    "joins-only-when-idle": (10, 5, JOINS_AT, "len(me.log)"),
}
"""The chapter, the part that finds it, and texts of our solution with their replacements."""


def mistaken(name: str) -> str:
    """Return our solution with one of the MISTAKES."""
    chapter, _, *texts = MISTAKES[name]
    source = solved(chapter)
    for old, new in zip(texts[::2], texts[1::2], strict=True):
        assert old in source, old
        source = source.replace(old, new)
    return source


BALLOTS = """
def tail(log):
    return (log[-1].epoch, len(log)) if log else (0, 0)
def ballots(me):
    return vars(me.disk).setdefault("ballots", {})
def see_epoch(me, epoch):
    if me.disk.epoch < epoch:
        me.role, me.disk.epoch = "follower", epoch
def on_timeout(me):
    see_epoch(me, me.disk.epoch + 1)
    ballots(me)[me.disk.epoch], me.role = me.id, "candidate"
def on_vote_request(me, request):
    sender, epoch, _ = request
    return epoch == me.disk.epoch and ballots(me).setdefault(epoch, sender) == sender
def on_vote(me, vote):
    me.votes.add(vote)
    others = sum(each.is_granted and each.epoch == me.disk.epoch for each in me.votes)
    if me.role == "candidate" and 2 * (others + 1) > me.voter_count:
        me.role = "leader"
def on_fetch(me, request):
    epoch, end = request.position
    if end == 0 or (end <= len(me.disk.log) and me.disk.log[end - 1].epoch == epoch):
        me.ends[request.sender] = max(end, me.ends[request.sender])
        return me.disk.log[end : end + 1]
def on_records(me, response):
    log = me.disk.log
    if (response.epoch, response.position) == (me.disk.epoch, tail(log)):
        me.role = "follower"
        me.disk.log = log[:-1] if response.records is None else log + response.records
def is_up_to_date(me, request):
    return not tail(me.disk.log) > request.position
def commit_offset(me):
    for end in range(len(me.disk.log), 0, -1):
        copies = 1 + sum(each >= end for each in me.ends.values())
        if copies > me.voter_count / 2 and me.disk.log[end - 1].epoch == me.disk.epoch:
            return end
    return 0
"""
CAUTIOUS_VOTER = """
def on_timeout(me):
    global missing
    me.disk.epoch, me.disk.voted_for, me.role = me.disk.epoch + 2, True, "candidate"
    missing = set("ABCDE"[: me.voter_count]) - {me.id}
def on_vote_request(me, request):
    is_first = request.epoch == me.disk.epoch and not me.disk.voted_for
    me.disk.voted_for = me.disk.voted_for or is_first
    return is_first
def on_vote(me, vote):
    if (me.role, vote.epoch, vote.is_granted) == ("candidate", me.disk.epoch, True):
        missing.discard(vote.sender)
        me.role = "leader" if 2 * len(missing) < me.voter_count else me.role
def commit_offset(me):
    complete = [*me.ends.values()].count(len(me.disk.log))
    return len(me.disk.log) if complete >= me.voter_count // 2 else 0
"""
MERGING_VOTER = """
def on_records(me, response):
    log, end = me.disk.log, response.position.end
    if response.epoch == me.disk.epoch and position(log[:end]) == response.position:
        if response.records is None:
            del log[end - 1 :]
        for offset, record in enumerate(response.records or [], end):
            if log[offset : offset + 1] != [record]:
                log[offset:] = [record]
"""
BY_CHANCE = """
import random
def next_high_watermark(me, replicas):
    end = me.high_watermark
    while len(replicas) >= me.min_in_sync and all(me.ends[each] > end for each in replicas):
        end += 1
    return end
def choose_leader(in_sync, alive):
    in_sync &= alive
    return random.choice(sorted(in_sync)) if in_sync else None
def truncation_point(me, leader_log):
    return len(set(me.log) & set(leader_log))
def waits_for(me):
    return [*me.proposed, *me.in_sync]
def may_change(current, proposal):
    return current[:3] == proposal[:3]
def may_join(me, end):
    return not (end < me.epoch_start or end < me.high_watermark)
"""
CAUTIOUS_LEADER = """
def choose_leader(in_sync, alive):
    for each in "CBA":
        if each in in_sync and each in alive:
            return each
def waits_for(me):
    return set(me.ends) if me.proposed else me.in_sync - {me.id}
"""
LENIENT_CONTROLLER = """
def may_change(current, proposal):
    return proposal.partition_epoch >= current.partition_epoch or proposal[3] == current[3]
def waits_for(me):
    return max(me.in_sync, me.proposed, key=len)
"""
CORRECT = {
    "our-voter": (9, solved(9)),
    "ballots": (9, BALLOTS),
    "cautious-voter": (9, solved(9) + CAUTIOUS_VOTER),
    "merging-voter": (9, solved(9) + MERGING_VOTER),
    # Two of four voters have one in common with the three that an election needs.
    "half-commits": (9, solved(9).replace(MIDDLE, "ends[(me.voter_count - 1) // 2]")),
    "our-rules": (10, solved(10)),
    "by-chance": (10, BY_CHANCE),
    "cautious-leader": (10, solved(10) + CAUTIOUS_LEADER),
    "lenient-controller": (10, solved(10) + LENIENT_CONTROLLER),
}
