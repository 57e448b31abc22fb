/* A founder appointment: the owner key selects the founder and only voter of a new generation.
 *
 * Node 2 is the founder of generation 1, which can become ready at any time or never. Node 0 is
 * appointed for generation 2, and restores a backup that has the CA of generation 1. Every node can
 * join any cluster as a server, and can crash between any two steps.
 *
 *   -DRIVAL=1        a second appointment for generation 2, of node 1, with the same backup
 *   -DRIVAL=2        a reset for generation 2
 *   -DRIVAL=3        a takeover, which begins generation 2 without an order
 *   -DRIVAL=4        two takeovers, which begin generation 3 without an order
 *   -DKEEP=1         the owner can run `cluster keep` in an ordinary generation 2
 *   -DLATER=1        the owner appoints node 1 for generation 4
 *   -DLATER=2        the owner signs a reset for generation 4
 *   -DLOSSES=1       node 0 can lose its staged backup, and once its data, but keeps its record
 *   -DEARLY=1        a node that is not ready can receive a certificate before its reset
 *   -DMIXED=1        a server may join the other restore of the backup; everything else is checked
 *   -DMUTANT=1       a cluster's identity is its CA alone
 *   -DMUTANT=2       the appointee starts empty without a staged backup
 *   -DMUTANT=3       two orders for one generation raise no alarm
 *   -DMUTANT=4       a node replaces its order with the second order for its generation
 *   -DMUTANT=5       an appointment for a generation that began by takeover raises no alarm
 *   -DMUTANT=6       a choice is accepted in an appointed generation
 *   -DMUTANT=7       the appointee restores the backup again after it has voted
 *   -DMUTANT=8       the appointee restores the backup over its previous data
 *   -DMUTANT=9       votes count on nodes that hold another order for the same generation
 *   -DMUTANT=10      a certificate of an earlier generation is accepted
 *
 * An origin is what began a generation: nothing, an order or a takeover. A cluster is one creation
 * of data, so two restores of one backup are two clusters with the same CA. A node identifies a
 * cluster by its generation and CA only.
 *
 * register.pml and founding.pml show that an ordinary generation has one claim and one outcome, so
 * each is one step here. Its voters never learn of an order and no deadline passes, which is the
 * harder case. A choice therefore selects the only founder, and its only effect is on the alarm.
 *
 * Checked:
 * - An appointment has at most one certified cluster, and that cluster contains the backup.
 * - A server starts only with the data of the cluster that its own origin began.
 * - Data is written only to an empty directory, and only a rename empties the directory.
 * - Only an order for a later generation stops a certified, appointed cluster.
 * - Once everything is delivered, an alarm is raised or all nodes run one cluster. If data was lost,
 *   they can also run none.
 * - Two orders for one generation raise the alarm on every node. A choice clears it only on a node
 *   without an appointment. An order for a later generation clears every alarm.
 */
#ifndef RIVAL
#define RIVAL 0
#endif
#ifndef KEEP
#define KEEP 0
#endif
#ifndef LATER
#define LATER 0
#endif
#ifndef LOSSES
#define LOSSES 0
#endif
#ifndef EARLY
#define EARLY 0
#endif
#ifndef MIXED
#define MIXED 0
#endif
#ifndef MUTANT
#define MUTANT 0
#endif
#define N 3
#define NONE 255

/* Origins. */
#define FIRST 0
#define APPOINTED 1
#define OTHER 2
#define LAST 3
#define GENERATION(o) ((o) == FIRST -> 1 : ((o) == LAST -> 4 : ((o) == OTHER && RIVAL == 4 -> 3 : 2)))
#define IS_APPOINTMENT(o) ((o) == APPOINTED || (o) == OTHER && RIVAL == 1 || (o) == LAST && LATER == 1)
#define IS_TAKEOVER(o) ((o) == OTHER && RIVAL >= 3)

/* A cluster is its origin + 4 * its serial number, + EMPTY if it lacks the backup. 0 is none. */
#define EMPTY 32
#define ORIGIN(c) ((c) % 4)
#define CA(c) (ORIGIN(c) == FIRST || IS_APPOINTMENT(ORIGIN(c)) && (c) < EMPTY -> 1 : (c))
#define SAME_IDENTITY(c, d) (CA(c) == CA(d) && GENERATION(ORIGIN(c)) == GENERATION(ORIGIN(d)))

byte founder[4] = { 2, 0, NONE, NONE };     /* by origin */
byte created[4], certified[4];
bit issued[4];
bit chosen, dataLost;

/* By node. Only `running`, `knowsRival` and `knowsChoice` do not survive a crash. */
byte origin[N], ready[N], data[N];
bit staged[N] = 1;
bit alarm[N], running[N];
bit lacksReset[N];                          /* entered its generation by a certificate */
bit knowsRival[N], knowsChoice[N];          /* read from the ledger again after a crash */

/* Whether the node's data belongs to another cluster. This depends on durable state only. */
#define IS_FOREIGN (data[me] && (ready[me] && CA(data[me]) != CA(ready[me]) || \
    MUTANT != 1 && GENERATION(ORIGIN(data[me])) != GENERATION(origin[me])))
/* A node with an alarm does not claim, start an uncertified datastore or vote. */
#define IS_FOUNDER (founder[origin[me]] == me && !alarm[me])
#define MAY_CREATE (IS_FOUNDER && !running[me] && \
    (!ready[me] || MUTANT == 7 && IS_APPOINTMENT(origin[me])) && \
    (!data[me] || MUTANT == 8 && IS_APPOINTMENT(origin[me]) && IS_FOREIGN))

/* Votes in an appointed generation are bound to the hash of the appointment. They count only on a
 * node that holds that appointment, and no other votes count there, whatever their generation. */
#define IS_ORDINARY(o) (!IS_APPOINTMENT(o) && !IS_APPOINTMENT(origin[me]))
#define BEGINS(o) (issued[o] && GENERATION(o) > GENERATION(origin[me]) && \
    (!IS_TAKEOVER(o) || IS_ORDINARY(o)))
#define CONFLICTS(o) (issued[o] && !IS_TAKEOVER(o) && o != origin[me] && \
    GENERATION(o) == GENERATION(origin[me]) && \
    MUTANT != 3 && !(MUTANT == 5 && IS_TAKEOVER(origin[me])))
#define COUNTS(o) (certified[o] && (o == origin[me] || \
    MUTANT == 9 && GENERATION(o) == GENERATION(origin[me])))
/* An ordinary certificate can be verified without the origin of its generation. */
#define IS_AHEAD(o) (certified[o] && IS_ORDINARY(o) && GENERATION(o) > GENERATION(origin[me]))
#define IS_BEHIND(o) (certified[o] && IS_ORDINARY(o) && GENERATION(o) < GENERATION(origin[me]))

#define RECEIVE(o) \
    :: d_step { BEGINS(o) -> enter(o); alarm[me] = alarm[me] && IS_TAKEOVER(o) } \
    :: d_step { CONFLICTS(o) && !knowsRival[me] -> \
        if :: MUTANT == 4 -> enter(o) :: else fi; \
        knowsRival[me] = 1; raiseAlarm() } \
    :: d_step { COUNTS(o) && !ready[me] -> ready[me] = certified[o] } \
    :: d_step { EARLY && IS_AHEAD(o) && !ready[me] -> \
        enter(o); ready[me] = certified[o]; lacksReset[me] = 1 } \
    :: d_step { (IS_AHEAD(o) && ready[me] || IS_BEHIND(o) && lacksReset[me]) && !alarm[me] -> \
        raiseAlarm() }
#define JOIN(n) \
    :: d_step { ready[me] && !data[me] && running[n] && ready[n] && \
        SAME_IDENTITY(data[n], ready[me]) -> store(data[n]) }

inline enter(o) {
    origin[me] = o; ready[me] = 0; lacksReset[me] = 0; knowsRival[me] = 0; knowsChoice[me] = 0
}

inline stop() {
    assert(data[me] != certified[APPOINTED] || issued[LAST]);
    running[me] = 0
}

/* The node keeps its order. Only a certified datastore continues to run. */
inline raiseAlarm() {
    alarm[me] = 1;
    if :: running[me] && !ready[me] && !IS_FOREIGN -> stop() :: else fi
}

/* Without a choice, reading the second order again changes nothing. */
inline crash(node) {
    running[node] = 0; knowsChoice[node] = 0; knowsRival[node] = knowsRival[node] && !KEEP
}

inline store(cluster) {
    assert(!data[me]);
    data[me] = cluster
}

inline create(flags) {
    created[origin[me]]++;
    store(origin[me] + 4 * created[origin[me]] + flags)
}

proctype Node(byte me) {
    do
    RECEIVE(FIRST)
    RECEIVE(APPOINTED)
    RECEIVE(OTHER)
    RECEIVE(LAST)
    :: d_step { MUTANT == 10 && certified[FIRST] && origin[me] != FIRST ->
        enter(FIRST); ready[me] = certified[FIRST] }

    /* `cluster keep` is rejected with an appointment or a second order. A choice from the ledger
     * is rejected only with an appointment. */
    :: d_step { KEEP && !chosen && origin[me] == OTHER && ready[me] &&
            !IS_APPOINTMENT(OTHER) && !knowsRival[me] ->
        chosen = 1; knowsChoice[me] = 1; alarm[me] = 0 }
    :: d_step { chosen && !knowsChoice[me] && GENERATION(origin[me]) == GENERATION(OTHER) &&
            (!IS_APPOINTMENT(origin[me]) || MUTANT == 6) ->
        knowsChoice[me] = 1; alarm[me] = 0 }

    /* Fencing: stop, then rename. */
    :: d_step { IS_FOREIGN && running[me] -> stop() }
    :: d_step { IS_FOREIGN && !running[me] -> data[me] = 0 }

    /* The founder: claim, create or restore, start, vote. */
    :: d_step { founder[origin[me]] == NONE && !alarm[me] -> founder[origin[me]] = me }
    :: d_step { MAY_CREATE && (staged[me] || !IS_APPOINTMENT(origin[me])) -> create(0) }
    :: d_step { MAY_CREATE && !staged[me] && IS_APPOINTMENT(origin[me]) && MUTANT == 2 -> create(EMPTY) }
    :: d_step { data[me] && !IS_FOREIGN && !running[me] && (ready[me] || IS_FOUNDER) ->
        assert(ORIGIN(data[me]) == origin[me] && (!ready[me] || data[me] == ready[me]) ||
            MIXED && ORIGIN(data[me]) != origin[me] && SAME_IDENTITY(data[me], ready[me]));
        running[me] = 1 }
    :: d_step { IS_FOUNDER && running[me] && !ready[me] && ORIGIN(data[me]) == origin[me] &&
            !(origin[me] == FIRST && RIVAL >= 3 && issued[OTHER]) ->
        assert(!certified[origin[me]] || certified[origin[me]] == data[me]);
        assert(data[me] < EMPTY);
        certified[origin[me]] = data[me]; ready[me] = data[me] }
    JOIN(0)
    JOIN(1)
    JOIN(2)
    od
}

/* The owner's commands and the faults. After the last one, the nodes run until no step is left. */
proctype Environment() {
    byte n;
    do
    :: d_step { RIVAL && !issued[OTHER] && !(RIVAL >= 3 && certified[FIRST]) -> issued[OTHER] = 1 }
    :: d_step { LATER && !issued[LAST] -> issued[LAST] = 1 }
    :: d_step { crash(0) }
    :: d_step { crash(1) }
    :: d_step { crash(2) }
    :: d_step { LOSSES -> staged[0] = 0 }
    :: d_step { LOSSES && !dataLost && ORIGIN(data[0]) == APPOINTED ->
        dataLost = 1; data[0] = 0; running[0] = 0 }
    :: !LATER || issued[LAST] -> break
    od;
    timeout;
    d_step {
        for (n : 0 .. N - 1) {
            assert(alarm[n] || !issued[OTHER] || IS_TAKEOVER(OTHER) || issued[LAST] ||
                knowsChoice[n] && !IS_APPOINTMENT(origin[n]))
        }
        if
        :: alarm[0] || alarm[1] || alarm[2] -> assert(issued[OTHER] && !issued[LAST])
        :: else ->
            for (n : 0 .. N - 1) {
                assert(origin[n] != FIRST && origin[n] == origin[0]);
                assert(!running[n] || data[n] == certified[origin[0]]);
                assert(running[n] || dataLost || !staged[0])
            }
        fi
    }
}

init {
    atomic {
        issued[APPOINTED] = 1;
        if :: RIVAL == 1 -> founder[OTHER] = 1 :: else fi;
        if :: LATER == 1 -> founder[LAST] = 1 :: else fi;
        run Node(0); run Node(1); run Node(2); run Environment()
    }
}
