/* An acknowledged write leaves its last disk only if an operator's command has named it.
 *
 * Three servers begin in history 0. Two operators each begin another history, 1 and 2, on any
 * server: with a rebuild, an in-place restore, or an in-place restore of a snapshot. An operator
 * sees any subset of the servers, which covers every partition. Orders, requests and choices are
 * ledger entries, so a server acts on each at any later time. Any server can restart at any step.
 *
 *   -DWRITES=n    the number of writes
 *   -DOPERATORS=n the number of operators, 1 or 2
 *   -DCHOICE=1    each operator then keeps its history over another one
 *   -DIMAGES=1    instead of the operators, any servers return from disk images of any age
 *   -DMUTANT=1    a server follows an order that does not list it, as after a restart
 *   -DMUTANT=2    a plan that shows a minority lists the whole history
 *   -DMUTANT=3    a server that a restore has excluded does not compare its log
 *   -DMUTANT=4    it does not compare its log again after it has stopped
 *   -DMUTANT=5    a server that has stopped for a restore runs again after a restart
 *   -DMUTANT=6    a server compares its log with that of another history
 *   -DMUTANT=7    a server accepts its removal from the quorum of another history
 *   -DMUTANT=8    the restore of a snapshot publishes a branch index
 *   -DMUTANT=9    an excluded server stops for the request
 *   -DMUTANT=10   a choice discards histories that its plan did not show
 *   -DMUTANT=11   a server takes its absence from the list of any quorum of its mark for a removal
 */
#ifndef MUTANT
#define MUTANT 0
#endif
#ifndef WRITES
#define WRITES 1
#endif
#ifndef OPERATORS
#define OPERATORS 2
#endif
#ifndef CHOICE
#define CHOICE 0
#endif
#ifndef IMAGES
#define IMAGES 0
#endif
#define N 3
#define NONE 3
#define BIT(n) (1 << (n))
#define COUNT(s) (((s) & 1) + ((s) >> 1 & 1) + ((s) >> 2 & 1))
#define HOLDERS(h) ((history[0] == (h)) | (history[1] == (h)) << 1 | (history[2] == (h)) << 2)
#define IS_QUORUM(s, h) (COUNT((s) & members[h]) * 2 > COUNT(members[h]))
#define RUNNING(h) (HOLDERS(h) & ~stopped)

mtype = { rebuild, stopping, restored };

/* On each server's disk. `data` has a bit for each write, and `heldFor` is the restore's history. */
byte history[N], data[N], log[N], heldFor[N];
byte stopped;
/* In memory: the restore whose branch index the log did not exceed. */
byte compared[N];

/* In etcd and in the ledger, by history. */
byte members[3] = { 7, 0, 0 };
mtype phase[3];
byte parent[3], branch[3], asked[3], excluded[3], listedCopies[3];
bit isSnapshot[3], listsParent[3];
byte discarded;

/* The images' branch is history 1, and has the mark of history 0. `starts` has a bit for each start. */
byte starts[N], startCount;
byte imageData[N], imageLog[N], imageStarts[N], imageMembers[N];

/* Only the property reads these. */
byte writes, excused, namedHistories, namedCopies[3], namedData[N];

inline giveUp(n) {
    excused = excused | (namedHistories & BIT(history[n]) || namedCopies[history[n]] & BIT(n) ->
        data[n] : data[n] & namedData[n]);
    history[n] = NONE; data[n] = 0; log[n] = 0; heldFor[n] = 0; compared[n] = 0; namedData[n] = 0;
    starts[n] = 0;
    stopped = stopped & ~BIT(n)
}

inline begin(n, h, keepsData) {
    history[n] = h; members[h] = BIT(n); heldFor[n] = 0; compared[n] = 0;
    if :: !keepsData -> excused = excused | data[n]; data[n] = 0; log[n] = 0 :: else fi;
    namedData[n] = 0; stopped = stopped & ~BIT(n)
}

#define CHECK assert((data[0] | data[1] | data[2] | excused) == BIT(writes) - 1)
#define IS_CONTAINED(h) (MUTANT == 3 || \
    (history[me] == parent[h] || MUTANT == 6) && log[me] < branch[h])
#define IS_COMPARING(h) (phase[h] == restored && excluded[h] & BIT(me) && history[me] != NONE && \
    history[me] != h && heldFor[me] != h)

/* What a server does about the history `h`. The branch index is stored plus one. */
#define FOLLOW(h) \
    :: d_step { phase[h] == rebuild && history[me] != NONE && history[me] != h && \
        (history[me] == parent[h] && (listsParent[h] || listedCopies[h] & BIT(me)) || \
            MUTANT == 1) -> \
        giveUp(me); CHECK } \
    :: d_step { phase[h] == stopping && history[me] == parent[h] && !heldFor[me] && \
        (asked[h] | (MUTANT == 9 -> excluded[h] : 0)) & BIT(me) -> \
        heldFor[me] = h; stopped = stopped | BIT(me); \
        namedData[me] = namedData[me] | (asked[h] & BIT(me) -> data[me] : 0) } \
    :: d_step { phase[h] == restored && heldFor[me] == h -> giveUp(me); CHECK } \
    :: d_step { IS_COMPARING(h) && !compared[me] && IS_CONTAINED(h) -> compared[me] = h } \
    :: d_step { IS_COMPARING(h) && compared[me] == h && !(stopped & BIT(me)) -> \
        stopped = stopped | BIT(me) } \
    :: d_step { IS_COMPARING(h) && compared[me] == h && stopped & BIT(me) -> \
        if \
        :: IS_CONTAINED(h) || MUTANT == 4 -> giveUp(me); CHECK \
        :: else -> compared[me] = 0; stopped = (heldFor[me] -> stopped : stopped & ~BIT(me)) \
        fi }

/* `descends` in LocalHistory. Each branch has a start of its own before it has a write. */
#define DESCENDS(n, h) ((n) != me && history[n] == (h) && members[h] & BIT(n) && \
    (starts[me] & ~starts[n]) == 0 && log[n] >= log[me] && \
    (starts[n] == starts[me] || log[me] <= branch[h] || history[me] == (h)))
#define HAS_PROOF(h) (IMAGES -> DESCENDS(0, h) || DESCENDS(1, h) || DESCENDS(2, h) || MUTANT == 11 : \
    history[me] == (h) || MUTANT == 7)

/* A quorum of `h` admits a server without data, or does not list a server that has some. */
#define MEET(h) \
    :: d_step { history[me] == NONE && IS_QUORUM(RUNNING(h), h) -> \
        members[h] = members[h] | BIT(me); catchUp(RUNNING(h), BIT(me)); history[me] = h } \
    :: d_step { history[me] != NONE && HAS_PROOF(h) && \
        !(members[h] & BIT(me)) && IS_QUORUM(RUNNING(h), h) -> giveUp(me); CHECK } \
    :: d_step { RUNNING(h) & members[h] & BIT(me) && IS_QUORUM(RUNNING(h) & ~BIT(me), h) -> \
        catchUp(RUNNING(h), RUNNING(h)); members[h] = members[h] & ~BIT(me) }

hidden byte i, longest;

/* Raft gives `followers` the longest log of a quorum. */
inline catchUp(quorum, followers) {
    longest = N;
    for (i : 0 .. N - 1) {
        if :: (quorum) & BIT(i) && (longest == N || log[i] > log[longest]) -> longest = i :: else fi
    }
    for (i : 0 .. N - 1) {
        if :: (followers) & BIT(i) -> data[i] = data[longest]; log[i] = log[longest];
            starts[i] = starts[longest] :: else fi
    }
    skip
}

#define WRITE(s) \
    :: d_step { writes < WRITES && history[me] != NONE && (s) & BIT(me) && \
        (history[me] != 1 || !IMAGES || startCount) && \
        (RUNNING(history[me]) & members[history[me]] & (s)) == (s) && IS_QUORUM(s, history[me]) -> \
        catchUp(s, s); \
        for (i : 0 .. N - 1) { \
            if :: (s) & BIT(i) -> data[i] = data[i] | BIT(writes); log[i]++ :: else fi \
        } \
        writes++ }

proctype Server(byte me) {
    do
    WRITE(BIT(me))
    WRITE(7 & ~BIT((me + 1) % N))
    WRITE(7)
    FOLLOW(1)
    FOLLOW(2)
    MEET(0)
    MEET(1)
    MEET(2)
    :: d_step { history[me] != NONE && discarded & BIT(history[me]) -> giveUp(me); CHECK }
    /* The branch's first start. Those of history 0 would only add to the proof. */
    :: d_step { IMAGES && !startCount && history[me] == 1 && IS_QUORUM(RUNNING(1), 1) ->
        catchUp(RUNNING(1), RUNNING(1)); branch[1] = log[me]; startCount = 1;
        for (i : 0 .. N - 1) { if :: history[i] == 1 -> starts[i] = 1; log[i]++ :: else fi }; skip }
    /* A restart. The pause and the checkpoint are files. */
    :: d_step { compared[me] = 0; stopped = (MUTANT == 5 || !heldFor[me] -> stopped & ~BIT(me) : stopped) }
    od
}

proctype Operator(byte h) {
    byte me, seen;
    atomic {
        h == 1 || OPERATORS == 2 && phase[1];
        /* The servers are symmetric until the first operator acts. */
        if :: me = 0 :: h == 2 -> me = 1 :: h == 2 -> me = 2 fi;
        if :: history[me] == NONE || heldFor[me] -> goto done :: else fi;
        if :: seen = BIT(me) :: seen = 7 & ~BIT((me + 1) % N) :: seen = 7 fi;
        parent[h] = history[me];
        seen = seen & HOLDERS(parent[h]);
        if
        :: phase[h] = rebuild;
            listedCopies[h] = seen;
            listsParent[h] = IS_QUORUM(seen, parent[h]) || MUTANT == 2;
            if :: IS_QUORUM(seen, parent[h]) -> namedHistories = namedHistories | BIT(parent[h]) :: else fi;
            namedCopies[parent[h]] = namedCopies[parent[h]] | seen;
            begin(me, h, 0)
        :: phase[h] = stopping;
            asked[h] = seen; excluded[h] = members[parent[h]] & ~seen;
            if :: isSnapshot[h] = 1 :: skip fi
        fi;
        seen = 0
    }
    if
    :: phase[h] == rebuild
    :: d_step {
        phase[h] == stopping && heldFor[me] == h &&
            (asked[h] & ~((heldFor[0] == h) | (heldFor[1] == h) << 1 | (heldFor[2] == h) << 2)) == 0 ->
        branch[h] = (isSnapshot[h] && MUTANT != 8 -> 0 : log[me] + 1);
        /* The snapshot has none of the writes, and the operator has named only this machine's. */
        if :: isSnapshot[h] && excluded[h] ->
            namedData[me] = data[me]; data[me] = 0; history[me] = h; members[h] = BIT(me);
            excused = excused | namedData[me] & ~(data[0] | data[1] | data[2]);
            heldFor[me] = 0; log[me] = 0; namedData[me] = 0; stopped = stopped & ~BIT(me)
        :: else -> begin(me, h, !isSnapshot[h])
        fi;
        phase[h] = restored; CHECK }
    fi;
    /* The operator keeps its own history, over one other that it has seen. */
    atomic {
        CHOICE;
        if :: seen = 0 :: seen = 3 - h fi;
        namedHistories = namedHistories | BIT(seen);
        discarded = discarded | (MUTANT == 10 -> 7 & ~BIT(h) : BIT(seen));
        me = 0; seen = 0
    }
done:
    skip
}

/* Takes an image of any server at any time, and later puts back all of them. Their own disks are lost. */
proctype Images() {
    byte taken, n;
    do
    :: atomic { if :: n = 0 :: n = 1 :: n = 2 fi;
        if
        :: history[n] == 0 && !(taken & BIT(n)) ->
            imageData[n] = data[n]; imageLog[n] = log[n]; imageMembers[n] = members[0]; taken = taken | BIT(n)
        :: else
        fi; n = 0 }
    :: taken -> break
    od;
    atomic {
        for (i : 0 .. N - 1) {
            if
            :: taken & BIT(i) ->
                history[i] = 1; data[i] = imageData[i]; log[i] = imageLog[i]; starts[i] = 0;
                if :: !members[1] || log[i] > branch[1] -> members[1] = imageMembers[i]; branch[1] = log[i] :: else fi
            :: else
            fi;
            imageData[i] = 0; imageLog[i] = 0; imageMembers[i] = 0
        }
        excused = excused | (BIT(writes) - 1) & ~(data[0] | data[1] | data[2]); taken = 0
    }
}

init {
    atomic {
        run Server(0); run Server(1); run Server(2);
        if
        :: IMAGES -> members[0] = 1; history[1] = NONE; history[2] = NONE; run Images()
        :: else -> run Operator(1); run Operator(2)
        fi
    }
}
