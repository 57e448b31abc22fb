#!/bin/sh
# remove-labs.sh PID PREFIX: waits for a test process to exit, and removes the labs that it left.
set -u
owner=$1
prefix=$2

tail --pid="$owner" -f /dev/null || exit 1

for path in "/run/netns/$prefix"-*; do
    [ -e "$path" ] || continue
    namespace=${path##*/}
    # A process may start another one before it is killed.
    while processes=$(ip netns pids "$namespace") && [ -n "$processes" ]; do
        echo "$processes" | xargs kill -KILL
    done
    ip netns delete "$namespace"
done
rm -rf "/tmp/$prefix"-* /var/run/wireguard/ev?"$owner"x*.sock
