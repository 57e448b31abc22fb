/* A running cluster is replaced only if the owner has listed it.
 *
 * Nodes 0 and 1 are the servers of the cluster OLD. Node 2 follows an order that begins the cluster
 * NEW, in a later generation. Orders, objections and supersessions are ledger entries, so each node
 * reads them in any order, and reads them again after a crash.
 *
 *   -DKNOWN=1        the owner signed the order with a supersession that lists OLD
 *   -DKNOWN=2        that supersession lists only some other cluster
 *   -DMUTANT=1       a node follows an order without holding it
 *   -DMUTANT=2       a server forgets its own objection in a crash
 *   -DMUTANT=3       any supersession allows the order, whatever it lists
 *   -DMUTANT=4       a choice does not void the order that it lists
 *   -DMUTANT=5       a node that follows the order ignores objections
 *   -DMUTANT=6       a node cannot return to an earlier generation
 *
 * A server is `running` once its datastore has had a quorum for the settling time. It can reach that
 * state only while it holds no order: a server that holds one follows it before then.
 *
 * Checked:
 * - A server that is running, or that has objected, leaves OLD only if the owner has listed OLD.
 * - Once everything is delivered, all nodes follow one cluster or all raise the alarm.
 * - No alarm remains if the owner listed OLD, or if no server was running when the order arrived.
 * - After a choice, all nodes follow the chosen cluster without an alarm.
 */
#ifndef KNOWN
#define KNOWN 0
#endif
#ifndef MUTANT
#define MUTANT 0
#endif
#define N 3
#define OLD 1
#define NEW 2

/* The ledger. `chosen` is the successor of the owner's choice, which outranks the first supersession. */
bit objected[N];
byte chosen;

/* By node. `cluster` is in the bootstrap record, and `ownObjection` in the node's own ledger. */
byte cluster[N] = { OLD, OLD, NEW };
bit ownObjection[N];
bit running[N], holds[N], knowsListing[N], knowsChoice[N];
byte knownObjections[N];
/* Whether the server has objected and not left OLD since. Only the assertions read it. */
bit hasObjected[N];

#define IS_ALLOWED(n) (knowsChoice[n] && chosen == NEW || \
    !knowsChoice[n] && knowsListing[n] && (KNOWN == 1 || MUTANT == 3))
#define IS_VOID(n) (knowsChoice[n] && chosen == OLD && MUTANT != 4)
#define IS_OPPOSED(n) ((ownObjection[n] || knownObjections[n]) && !IS_ALLOWED(n))
#define ALARM(n) (IS_OPPOSED(n) && (holds[n] || cluster[n] == NEW && MUTANT != 5))

#define READ_OBJECTION(n) \
    :: d_step { n != me && objected[n] != (knownObjections[me] >> n & 1) -> \
        knownObjections[me] = knownObjections[me] ^ (1 << n) }

inline follow(next) {
    assert(next == OLD || KNOWN == 1 || chosen == NEW || !running[me] && !hasObjected[me]);
    cluster[me] = next; running[me] = 0; holds[me] = 0;
    ownObjection[me] = 0; objected[me] = 0; hasObjected[me] = 0
}

inline crash(n) {
    running[n] = 0; holds[n] = 0; knowsListing[n] = 0; knownObjections[n] = 0;
    ownObjection[n] = ownObjection[n] && MUTANT != 2
}

proctype Node(byte me) {
    do
    :: d_step { me < 2 && cluster[me] == OLD && !running[me] && !holds[me] -> running[me] = 1 }
    :: d_step { cluster[me] == OLD && !holds[me] && !IS_VOID(me) ->
        if :: MUTANT == 1 -> follow(NEW) :: else -> holds[me] = 1 fi }
    :: d_step { KNOWN && !knowsListing[me] -> knowsListing[me] = 1 }
    READ_OBJECTION(0)
    READ_OBJECTION(1)

    /* The review of a held order. */
    :: d_step { holds[me] && IS_ALLOWED(me) -> follow(NEW) }
    :: d_step { holds[me] && !IS_ALLOWED(me) && running[me] && !ownObjection[me] ->
        ownObjection[me] = 1; objected[me] = 1; hasObjected[me] = 1 }
    :: d_step { holds[me] && !running[me] && !IS_OPPOSED(me) -> follow(NEW) }

    /* A node stores a choice in its own ledger, and reads it before the orders. */
    :: d_step { chosen && !knowsChoice[me] ->
        knowsChoice[me] = 1;
        if :: IS_VOID(me) -> holds[me] = 0 :: else fi;
        if
        :: cluster[me] != chosen && (MUTANT != 6 || chosen == NEW) -> follow(chosen)
        :: else
        fi }
    od
}

/* The owner's choice and the faults. After the last one, the nodes run until no step is left. */
proctype Environment() {
    byte n;
    do
    :: d_step { crash(0) }
    :: d_step { crash(1) }
    :: d_step { crash(2) }
    :: !chosen && (ALARM(0) || ALARM(1) || ALARM(2)) -> if :: chosen = OLD :: chosen = NEW fi
    :: break
    od;
    timeout;
    d_step {
        for (n : 0 .. N - 1) {
            if
            :: chosen -> assert(cluster[n] == chosen && !ALARM(n))
            :: !chosen && KNOWN != 1 && (hasObjected[0] || hasObjected[1]) -> assert(ALARM(n))
            :: else -> assert(cluster[n] == NEW && !ALARM(n))
            fi
        }
    }
}

init {
    atomic { run Node(0); run Node(1); run Node(2); run Environment() }
}
