"""A Raft voter, for chapter 9. `minikafka tutorial check 9` tests it.

me.id, me.voter_count  its name, such as "A", and the number of all voters
me.disk                epoch, voted_for, log: only the disk survives a crash
me.role                "follower", "candidate" or "leader"
me.votes               a set, for the names of those that voted for it
me.ends                for a leader: the end of each other voter's log

position(log)          last_epoch, end: a tuple; (0, 0) for an empty log
a record               epoch, value
a request              sender, epoch, position
a vote                 sender, epoch, is_granted
a response             sender, epoch, position (that of the request), records
"""

from .checker.given import Record, Request, Response, Vote, Voter, position

# --- Part 1: one leader for each epoch ---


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


# --- Part 2: logs that agree ---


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


# --- Part 3: nothing committed is lost ---


def is_up_to_date(me: Voter, request: Request) -> bool:
    """Return whether a candidate's log is good enough for this voter's vote."""
    return request.position >= position(me.disk.log)


def commit_offset(me: Voter) -> int:
    """Return how many records this leader can commit; 0 if none."""
    ends = sorted([len(me.disk.log), *me.ends.values()], reverse=True)
    end = ends[me.voter_count // 2]
    return end if position(me.disk.log[:end]).last_epoch == me.disk.epoch else 0
