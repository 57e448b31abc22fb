/* A lease voter appointment: the owner key starts a new voter chain with one voter.
 *
 * The old chain has generation 1 and three voters: node 0, and a majority that is lost at any time.
 * Node 0 is then appointed under generation 3. Nodes 0 and 1 request the lease. They receive each
 * chain at any time, in any order and any number of times, and they can restart at any time.
 *
 *   -DR=3            fencing numbers that are issued in all, at most 3
 *   -DCUTOFF=1       the old majority is only cut off, and continues to grant the lease
 *   -DRIVAL=G        node 1 is the only voter of another chain of generation G, at most 4: it is the
 *                    appointed founder of a later bootstrap, or the subject of a second appointment
 *   -DAPPOINT=0      node 0 is not appointed, so the rival is the only new chain
 *   -DOVERLAP=1      jobs may overlap and start out of order; everything else is still checked
 *   -DMUTANT=1       the appointed voter does not wait
 *   -DMUTANT=2       a chain of a smaller generation is accepted
 *   -DMUTANT=3       a chain of the same generation is accepted, and starts with an empty record
 *   -DMUTANT=4       the appointed voter waits for one lease duration instead of two
 *   -DMUTANT=5       a restart ends the wait for the first number of a chain
 *   -DMUTANT=6       the founder of a later bootstrap does not wait, as after a reset
 *   -DMUTANT=7       the numbers of every chain start at 0
 *   -DMUTANT=8       a session keeps its number when its node replaces the chain
 *
 * lease.pml checks the rounds within one chain, so acquiring a number is one step here, and the old
 * majority acts as one voter. A job continues until its deadline when its node replaces the chain.
 *
 * Time: a lease lasts for DURATION units. In each tick, each clock advances by one or two units.
 *
 * Checked:
 * - The numbers that a node sees, as a voter or as a holder, never decrease.
 * - Every number of a chain exceeds every number of a chain of a smaller generation.
 * - No two jobs have the same number.
 * - No two jobs run at the same time, and jobs start in the order of their numbers.
 * - Once every chain is delivered, all nodes use the same chain.
 */
#ifndef R
#define R 3
#endif
#ifndef CUTOFF
#define CUTOFF 0
#endif
#ifndef RIVAL
#define RIVAL 0
#endif
#ifndef APPOINT
#define APPOINT 1
#endif
#ifndef OVERLAP
#define OVERLAP 0
#endif
#ifndef MUTANT
#define MUTANT 0
#endif
#define DURATION 2
#define SPAN 4                /* represents 2^31 */

/* A chain is identified by its voter: node 0, node 1 or the old majority. */
#define APPOINTED 0
#define OTHER 1
#define OLD 2
#define GENERATION(c) ((c) == OLD -> 1 : ((c) == APPOINTED -> 3 : RIVAL))
#define BASE(c) (MUTANT == 7 -> 0 : (GENERATION(c) - 1) * SPAN)
#define WAIT(c) (MUTANT == 1 && c == APPOINTED || MUTANT == 6 && c == OTHER -> 0 : \
    (MUTANT == 4 -> DURATION : 2 * DURATION))

/* By voter. `hold` and `wait` are the remaining times; `held` is the number of the hold. */
byte number[3], hold[3], held[3], wait[3];
/* By node. `request` is the time until the deadline that the pending request would give. */
byte chain[2] = OLD;
byte mine[2], request[2], deadline[2];
bit granted[2];
bit lost;

/* For the assertions only. */
byte seen[2], lowest[3], highest[3], issued;
bit began[2];
int used;

#define VOTES(c) ((c) == OLD -> !lost || CUTOFF : chain[c] == (c))
#define EXISTS(c) (lost && (c == APPOINTED -> APPOINT : RIVAL))
#define IS_NEWER(c, n) (EXISTS(c) && GENERATION(c) > GENERATION(chain[n]))
#define ACCEPTS(c) (IS_NEWER(c, me) || EXISTS(c) && \
    (MUTANT == 2 && GENERATION(c) < GENERATION(chain[me]) || \
    MUTANT == 3 && GENERATION(c) == GENERATION(chain[me])))
/* A voter with an empty record knows no higher number, so only its wait rejects a hold. */
#define GRANTS(v, n) (VOTES(v) && held[v] <= n && (number[v] == BASE(v) -> !wait[v] : number[v] <= n))
#define ELAPSE(timer, units) timer = (timer > units -> timer - units : 0)

inline endSession() {
    mine[me] = 0; request[me] = 0; granted[me] = 0; began[me] = 0
}

inline replaceChain(c) {
    chain[me] = c;
    if :: MUTANT != 8 -> endSession() :: else -> request[me] = 0; granted[me] = 0 fi;
    hold[me] = 0; held[me] = 0;
    number[me] = (c == me -> BASE(c) : 0);
    wait[me] = (c == me -> WAIT(c) : 0)
}

inline see(n, value) {
    assert(value >= seen[n]);
    seen[n] = value
}

inline advanceHold(v, units) {
    ELAPSE(hold[v], units);
    held[v] = (hold[v] -> held[v] : 0)
}

inline advance(n, units) {
    advanceHold(n, units); ELAPSE(wait[n], units);
    ELAPSE(request[n], units); ELAPSE(deadline[n], units);
    granted[n] = granted[n] && request[n]
}

#define VOTER chain[me]

proctype Node(byte me) {
    byte c;
    do
    :: d_step { ACCEPTS(APPOINTED) -> replaceChain(APPOINTED) }
    :: d_step { ACCEPTS(OTHER) -> replaceChain(OTHER) }

    /* Acquire a number. */
    :: d_step { issued < R && !deadline[me] && VOTES(VOTER) && !hold[VOTER] && !wait[VOTER] ->
        endSession();
        issued++; number[VOTER]++; mine[me] = number[VOTER];
        see(me, mine[me]);
        if
        :: VOTER != OLD -> see(VOTER, mine[me])
        :: VOTER == OLD && chain[0] == OLD -> see(0, mine[me])
        :: else
        fi;
        highest[VOTER] = mine[me];
        if :: !lowest[VOTER] -> lowest[VOTER] = mine[me] :: else fi;
        for (c : 0 .. 2) {
            assert(GENERATION(c) >= GENERATION(VOTER) || highest[c] < mine[me]);
            assert(GENERATION(c) <= GENERATION(VOTER) || !lowest[c] || lowest[c] > mine[me])
        }
        c = 0 }

    /* Request or renew a hold. The request and the grant can each be delayed. */
    :: d_step { mine[me] && (!began[me] || deadline[me]) -> request[me] = DURATION; granted[me] = 0 }
    :: d_step { request[me] && GRANTS(VOTER, mine[me]) ->
        hold[VOTER] = 2 * DURATION; held[VOTER] = mine[me]; granted[me] = 1 }
    :: d_step { granted[me] && (!began[me] || deadline[me]) ->
        assert(began[me] || !(used & (1 << mine[me])));
        assert(OVERLAP || !deadline[1 - me]);
        assert(OVERLAP || used < (2 << mine[me]));
        used = used | (1 << mine[me]); began[me] = 1;
        deadline[me] = request[me]; request[me] = 0; granted[me] = 0 }

    /* Restart. The job's supervisor keeps the deadline. */
    :: d_step { endSession();
        hold[me] = 0; held[me] = 0;
        wait[me] = (chain[me] != me || MUTANT == 5 && number[me] == BASE(me) -> 0 : 2 * DURATION) }
    od
}

proctype Environment() {
    do
    :: lost = 1
    :: atomic {
        if :: advance(0, 1) :: advance(0, 2) fi;
        if :: advance(1, 1) :: advance(1, 2) fi;
        if :: advanceHold(OLD, 1) :: advanceHold(OLD, 2) fi }
    :: assert(chain[0] == chain[1] || IS_NEWER(APPOINTED, 0) || IS_NEWER(APPOINTED, 1) ||
        IS_NEWER(OTHER, 0) || IS_NEWER(OTHER, 1))
    od
}

init {
    atomic { run Node(0); run Node(1); run Environment() }
}
