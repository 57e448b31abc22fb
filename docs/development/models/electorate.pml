/* Who may decide when more machines vote than the founding policy counts on.
 *
 * N voters hear of each other in any order, each time with all that the other has heard; who comes later
 * is one that nobody has heard of. Each votes once, for a founder. A founder is decided by
 *   q voters, while at most T + f voters are known to those who vote for it;
 *   all but f of the known ones, otherwise.
 * Two founders may be decided only by groups that could not know of each other: neither had heard of
 * q voters of the other. A lost disk is a voter that stops, and a machine that comes new.
 *
 * The code chooses voters with more care, so that there are seldom too many; the model does not, and is
 * the harder case. That a decided value stays decided is register.pml's subject.
 *
 * MUTANT 1: q voters are always enough.
 */
#ifndef N
#define N 4
#endif
#ifndef T
#define T 2
#endif
#ifndef F
#define F 0
#endif
#ifndef MUTANT
#define MUTANT 0
#endif

#define LIMIT (T + F)
#define Q (LIMIT / 2 + 1)
#define BIT(i) (1 << (i))
#define COUNT(x) (((x) & 1) + (((x) >> 1) & 1) + (((x) >> 2) & 1) + (((x) >> 3) & 1) \
    + (((x) >> 4) & 1) + (((x) >> 5) & 1) + (((x) >> 6) & 1))

byte known[N];   /* voters that a machine has heard of, itself included */
byte voted;      /* who has voted */
byte group[2];   /* the voters of the two founders */
byte heard[2];   /* whom they had heard of when they voted; later votes change nothing */
bool decided[2];

inline meet(i, j) {
    known[i] = known[i] | known[j];
    known[j] = known[i]
}

inline vote(i, founder) {
    voted = voted | BIT(i);
    group[founder] = group[founder] | BIT(i);
    heard[founder] = heard[founder] | known[i];
    need = Q;
    if
    :: MUTANT != 1 && COUNT(heard[founder]) > LIMIT && COUNT(heard[founder]) - F > Q ->
        need = COUNT(heard[founder]) - F
    :: else
    fi;
    if
    :: COUNT(group[founder]) >= need -> decided[founder] = true
    :: else
    fi;
    need = 0
}

active proctype world() {
    byte i, j, need;
    for (i : 0 .. N - 1) { known[i] = BIT(i) }
    i = 0;
    do
    :: atomic {
        select (i : 0 .. N - 1); select (j : 0 .. N - 1);
        if
        :: i < j && known[i] != known[j] -> meet(i, j)
        :: i == j && !(voted & BIT(i)) && !decided[0] -> vote(i, 0)
        :: i == j && !(voted & BIT(i)) && !decided[1] -> vote(i, 1)
        :: else
        fi;
        i = 0; j = 0;
        assert(!(decided[0] && decided[1]
            && (COUNT(heard[0] & group[1]) >= Q || COUNT(heard[1] & group[0]) >= Q)))
    }
    od
}
