/* Consecutive changes of the lease voter set, while one node holds a lease and a rival requests it.
 *
 *   -DN=3            machines; the voters grow from the first machine to all N, one at a time
 *   -DR=1            requests for a hold that are valid at the same time, at most 2
 *   -DSHRINK=1       the voters shrink instead, from all N machines to the first two
 *   -DMUTANT=1       a voter accepts a change although it granted a hold under an earlier set
 *   -DMUTANT=2       a voter accepts a change during the wait after a restart
 *   -DMUTANT=3       the holder keeps its grants when the voters change, as releases before 0.6.0 do
 *
 * lease.pml checks the rounds, so here the holder already has its number, and the rival needs only
 * a majority of one voter set to accept the next number. A voter that stores the rival's number
 * accepts no change, because it would first have to write that number again.
 *
 * Time: each request of the holder is one bit, and expires at any time. A hold outlives the
 * request that it granted, and so does the wait of a voter that restarted meanwhile. A voter can
 * always wait longer, as it does for a removal, and as releases before 0.6.0 do for every change.
 *
 * Checked: the rival's number is never chosen while the holder's job may run.
 */
#ifndef N
#define N 3
#endif
#ifndef R
#define R 1
#endif
#ifndef SHRINK
#define SHRINK 0
#endif
#ifndef MUTANT
#define MUTANT 0
#endif
#define LAST (N - 1 - SHRINK)
#define SIZE(e) (SHRINK -> N - (e) : (e) + 1)
#define COUNT(m) (((m) & 1) + ((m) >> 1 & 1) + ((m) >> 2 & 1) + ((m) >> 3 & 1))
#define IS_QUORUM(m, e) (COUNT(m) > SIZE(e) / 2)

/* By voter, the requests that it holds, held before the last change, or may have forgotten. */
byte holds[N], earlier[N], forgotten[N];
byte epochOf[N];
/* Sets of voters. */
byte grants[2], knowsRival, rivalVotes, changeVotes;
byte epoch, holderEpoch, rivalEpoch;
/* Sets of requests. */
byte live, running;
bit isChosen;

#define VOTES_IN(e) (epochOf[v] == (e) && v < SIZE(e))
#define KNOWS_RIVAL (knowsRival >> v & 1)

inline grant(r) {
    holds[v] = holds[v] | 1 << r;
    grants[r] = grants[r] | 1 << v;
    if :: IS_QUORUM(grants[r], holderEpoch) -> running = running | 1 << r :: else fi;
    assert(!(isChosen && running))
}

proctype Voter(byte v) {
    do
    :: d_step { (live & 1) && VOTES_IN(holderEpoch) && !KNOWS_RIVAL -> grant(0) }
    :: d_step { (live & 2) && VOTES_IN(holderEpoch) && !KNOWS_RIVAL -> grant(1) }
    :: d_step { VOTES_IN(rivalEpoch) && !holds[v] && !forgotten[v] ->
        knowsRival = knowsRival | 1 << v;
        rivalVotes = rivalVotes | 1 << v;
        isChosen = isChosen || IS_QUORUM(rivalVotes, rivalEpoch);
        assert(!(isChosen && running)) }
    :: d_step { epoch < LAST && VOTES_IN(epoch) && !KNOWS_RIVAL &&
            (MUTANT == 1 || !earlier[v]) && (MUTANT == 2 || !forgotten[v]) ->
        changeVotes = changeVotes | 1 << v }
    :: d_step { epochOf[v] < epoch -> epochOf[v]++; earlier[v] = holds[v] }
    :: d_step { holds[v] -> forgotten[v] = forgotten[v] | holds[v]; holds[v] = 0; earlier[v] = 0 }
    od
}

inline expire(r) {
    live = live & ~(1 << r); running = running & live; grants[r] = 0;
    for (i : 0 .. N - 1) {
        holds[i] = holds[i] & live; earlier[i] = earlier[i] & live; forgotten[i] = forgotten[i] & live
    }
    i = 0
}

init {
    byte i;
    atomic { for (i : 0 .. N - 1) { run Voter(i) }; i = 0 }
    do
    :: d_step { COUNT(live) < R -> live = (live & 1 -> 3 : live | 1) }
    :: d_step { live & 1 -> expire(0) }
    :: d_step { live & 2 -> expire(1) }
    :: d_step { IS_QUORUM(changeVotes, epoch) -> epoch++; changeVotes = 0 }
    :: d_step { rivalEpoch < epoch -> rivalEpoch++; rivalVotes = 0 }
    :: d_step { holderEpoch < epoch ->
        holderEpoch++;
        if :: MUTANT != 3 -> grants[0] = 0; grants[1] = 0 :: else fi }
    od
}
