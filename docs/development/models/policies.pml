/* Machines whose cloud-configs specify different bootstrap policies.
 *
 * register.pml shows that a voter helps to decide one value under one policy, so a vote is one step
 * here. No machine ever learns of a rival, which is the worst partition.
 *
 * Machines 0 to M-1 are masters, and the others are workers. The policies 0 and 1 have the quorums
 * Q0 and Q1, and S servers. An operator may edit any machine's policy at any time. One of several
 * masters may lose its disk.
 *
 * MUTANT 1: a machine that has voted changes its policy, and votes again.
 * MUTANT 2: workers vote for a simple majority of the masters.
 * MUTANT 3: a machine adopts a cluster that has votes but no certificate.
 */
#ifndef MUTANT
#define MUTANT 0
#endif
#define NONE 255
#define SERVER_QUORUM (MUTANT == 2 || S == 1 -> S / 2 + 1 : (S + 1) / 2 + 1)
#define QUORUM(p) (p -> Q1 : Q0)
#define OPEN(p) (p == policy && voted == NONE && joined == NONE)

/* By founder and policy. */
byte votes[2 * M];
byte masterVotes[2 * M];
byte cluster = NONE;
bit lost;

active [N] proctype machine() {
    bit policy, revoted;
    byte voted = NONE;
    byte joined = NONE;
    byte b;

    do
    :: atomic { joined == NONE && (voted == NONE || MUTANT == 1 && !revoted) ->
        policy = 1 - policy;
        revoted = revoted || voted != NONE;
        voted = NONE
    }
    :: atomic { S > 1 && _pid < M && !lost && joined == NONE -> lost = 1; voted = NONE }
    :: atomic { joined == NONE ->
        select (b : 0 .. 2 * M - 1);
        if
        :: OPEN(b % 2) && (_pid < M || masterVotes[b] >= SERVER_QUORUM) ->
            voted = b;
            votes[b]++;
            masterVotes[b] = masterVotes[b] + (_pid < M)
        :: votes[b] >= (MUTANT == 3 -> 1 : QUORUM(b % 2)) ->
            policy = b % 2;
            joined = b;
            assert(cluster == NONE || cluster == b);
            cluster = b
        :: else
        fi;
        b = 0
    }
    od
}
