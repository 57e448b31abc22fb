#!/bin/sh
# Runs every row of the verdict table; exits 1 if a verdict differs. Needs spin, a C compiler and Python.
# Usage: docs/development/models/check.sh [quick | seconds for each row, 600 unless told]
# quick leaves out the rows of more than about four million states, and some variants of
# founder-appointment.pml: a few minutes in all.
models=$(cd "$(dirname "$0")" && pwd)
quick=
level=-O1 compression=-DCOLLAPSE table=-w25
if [ "${1:-}" = quick ]; then
    quick=yes
    # For small searches, optimization and state compression cost more time than they save.
    level=-O0 compression=-UCOLLAPSE table=-w23
    shift
fi
limit=${1:-600}
work=$(mktemp -d) || exit 1
trap 'rm -rf "$work"' EXIT
trap 'kill $! 2>/dev/null; exit 1' INT TERM
cd "$work" || exit 1
failed=0

row() {
    expected=$1
    model=$2
    shift 2
    if ! { cp "$models/$model" . && spin -a "$@" "$model" >spin.log 2>&1 &&
        cc "$level" -DSAFETY "$compression" -DVECTORSZ=2048 pan.c -o pan 2>>spin.log; }; then
        cat spin.log
        exit 1
    fi
    # -E: a process that waits for ever is a crashed one, not a mistake.
    timeout "$limit" ./pan -E -m400000 "$table" >pan.log 2>&1 &
    wait $!
    if [ $? -eq 124 ]; then
        verdict=unfinished
    elif grep -q 'errors: 0' pan.log && ! grep -q 'max search depth too small' pan.log; then
        verdict=holds
    elif grep -q 'assertion violated' pan.log; then
        verdict=violated
    else
        verdict=failed
    fi
    states=$(sed -n 's/ *\([0-9.e+]*\) states, stored.*/\1/p' pan.log)
    [ "$verdict" = "$expected" ] || failed=1
    echo "$verdict (expected $expected), $states states: $model $*"
}

# A row that quick leaves out.
long() {
    [ -n "$quick" ] || row "$@"
}

histories=5000
[ -z "$quick" ] || histories=500
"$models/checkpoints.py" "$histories" || failed=1

row holds register.pml -DN=3 -DQ=2 -DR=2
row violated register.pml -DN=3 -DQ=2 -DR=2 -DLOSSES=1
long holds register.pml -DN=3 -DQ=3 -DR=2 -DLOSSES=1
row holds register.pml -DN=3 -DQ=2 -DP=3 -DR=1
row violated register.pml -DN=4 -DQ=2 -DR=1
row holds register.pml -DN=4 -DQ=3 -DR=1
row holds register.pml -DN=4 -DQ=3 -DR=1 -DLOSSES=1
row violated register.pml -DN=3 -DQ=2 -DR=2 -DMUTANT=1
row violated register.pml -DN=3 -DQ=2 -DR=2 -DMUTANT=2
row violated register.pml -DN=3 -DQ=2 -DR=1 -DMUTANT=3
row holds electorate.pml -DN=4 -DT=2
row violated electorate.pml -DN=4 -DT=2 -DMUTANT=1
row violated electorate.pml -DN=5 -DT=3 -DMUTANT=1
row holds founding.pml -DN=3 -DQ=2 -DR=1
row holds founding.pml -DN=3 -DQ=2 -DR=1 -DRESTARTS=1
long holds founding.pml -DN=3 -DQ=2 -DR=2
row holds founding.pml -DN=3 -DQ=3 -DR=2
row violated founding.pml -DN=3 -DQ=2 -DR=1 -DLOSSES=1
long holds founding.pml -DN=3 -DQ=3 -DR=1 -DRESTARTS=1 -DLOSSES=1
row violated founding.pml -DN=3 -DQ=2 -DR=1 -DMUTANT=1
row violated founding.pml -DN=3 -DQ=2 -DR=1 -DMUTANT=2
row violated founding.pml -DN=3 -DQ=2 -DR=1 -DRESTARTS=1 -DMUTANT=3
row violated founding.pml -DN=3 -DQ=2 -DR=1 -DMUTANT=4
row violated founding.pml -DN=3 -DQ=2 -DR=1 -DMUTANT=5
row holds policies.pml -DN=5 -DM=3 -DS=3 -DQ0=3 -DQ1=4
row holds policies.pml -DN=5 -DM=1 -DS=1 -DQ0=2 -DQ1=3
row violated policies.pml -DN=4 -DM=2 -DS=1 -DQ0=2 -DQ1=3
row violated policies.pml -DN=3 -DM=1 -DS=1 -DQ0=2 -DQ1=3 -DMUTANT=1
row violated policies.pml -DN=5 -DM=3 -DS=3 -DQ0=3 -DQ1=4 -DMUTANT=2
row violated policies.pml -DN=3 -DM=3 -DS=3 -DQ0=3 -DQ1=3 -DMUTANT=3
row holds lease.pml -DN=3 -DR=1
row holds lease.pml -DN=2 -DR=1 -DCHANGE=1
row holds lease.pml -DN=2 -DR=1 -DRESTARTS=1
row violated lease.pml -DN=3 -DR=1 -DMUTANT=1
row violated lease.pml -DN=3 -DR=1 -DRESTARTS=1 -DMUTANT=2
row violated lease.pml -DN=3 -DR=1 -DMUTANT=3
row violated lease.pml -DN=3 -DR=1 -DMUTANT=4
row holds lease-voters.pml -DN=3
long holds lease-voters.pml -DN=3 -DR=2
row holds lease-voters.pml -DN=3 -DMUTANT=3
long holds lease-voters.pml -DN=4
long holds lease-voters.pml -DN=4 -DSHRINK=1
row violated lease-voters.pml -DN=3 -DMUTANT=1
row violated lease-voters.pml -DN=3 -DMUTANT=2
long violated lease-voters.pml -DN=4 -DSHRINK=1 -DMUTANT=3
row holds founder-appointment.pml -DLOSSES=1
row holds founder-appointment.pml -DRIVAL=1 -DMIXED=1
row violated founder-appointment.pml -DRIVAL=1
long holds founder-appointment.pml -DRIVAL=2 -DKEEP=1
row holds founder-appointment.pml -DRIVAL=3
long violated founder-appointment.pml -DRIVAL=3 -DKEEP=1
long violated founder-appointment.pml -DRIVAL=4
row holds founder-appointment.pml -DRIVAL=1 -DMIXED=1 -DLATER=2
long holds founder-appointment.pml -DRIVAL=2 -DLATER=1
long holds founder-appointment.pml -DRIVAL=4 -DLATER=1
long violated founder-appointment.pml -DLATER=2 -DEARLY=1
row violated founder-appointment.pml -DMUTANT=1
row violated founder-appointment.pml -DLOSSES=1 -DMUTANT=2
row violated founder-appointment.pml -DRIVAL=1 -DMIXED=1 -DMUTANT=3
row violated founder-appointment.pml -DRIVAL=2 -DMUTANT=4
row violated founder-appointment.pml -DRIVAL=3 -DMUTANT=5
row violated founder-appointment.pml -DRIVAL=2 -DKEEP=1 -DMUTANT=6
row violated founder-appointment.pml -DLOSSES=1 -DMUTANT=7
row violated founder-appointment.pml -DMUTANT=8
row violated founder-appointment.pml -DRIVAL=2 -DMUTANT=9
row violated founder-appointment.pml -DMUTANT=10
row holds histories.pml -DOPERATORS=1 -DWRITES=2 -DCHOICE=1
row holds histories.pml
long holds histories.pml -DCHOICE=1
for mutant in 1 2 3 4 5 7 8 9; do
    row violated histories.pml -DOPERATORS=1 -DWRITES=2 -DMUTANT="$mutant"
done
row holds histories.pml -DIMAGES=1 -DWRITES=2
row violated histories.pml -DIMAGES=1 -DWRITES=2 -DMUTANT=11
row violated histories.pml -DMUTANT=6
row violated histories.pml -DCHOICE=1 -DMUTANT=10
row holds lease-appointment.pml -DR=3
row holds lease-appointment.pml -DAPPOINT=0 -DRIVAL=2
row violated lease-appointment.pml -DCUTOFF=1
row holds lease-appointment.pml -DCUTOFF=1 -DOVERLAP=1
row violated lease-appointment.pml -DRIVAL=2
row holds lease-appointment.pml -DRIVAL=2 -DOVERLAP=1
row violated lease-appointment.pml -DRIVAL=4
row holds lease-appointment.pml -DRIVAL=4 -DOVERLAP=1
row violated lease-appointment.pml -DRIVAL=3 -DOVERLAP=1
row violated lease-appointment.pml -DMUTANT=1
row violated lease-appointment.pml -DRIVAL=2 -DOVERLAP=1 -DMUTANT=2
row violated lease-appointment.pml -DMUTANT=3
row violated lease-appointment.pml -DMUTANT=4
row violated lease-appointment.pml -DMUTANT=5
row violated lease-appointment.pml -DAPPOINT=0 -DRIVAL=2 -DMUTANT=6
row violated lease-appointment.pml -DMUTANT=7
row violated lease-appointment.pml -DMUTANT=8
exit $failed
