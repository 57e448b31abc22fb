extension LabHost {
    /// A command that gives this machine a serial number of its own, and then execs its arguments.
    ///
    /// `ip netns exec` has mounted a private /sys, so the host's is not affected.
    var hardware: [String] {
        let script = """
            set -e
            mount -t tmpfs tmpfs /sys/firmware
            mkdir -p /sys/firmware/net /sys/firmware/dmi/id
            cp /sys/class/dmi/id/product_uuid /sys/firmware/dmi/id 2>/dev/null || true
            echo "$0" | sha256sum | cut -c 1-32 >/sys/firmware/dmi/id/product_serial
            mount --bind /sys/class/net /sys/firmware/net
            mount --move /sys/firmware /sys/class
            exec "$@"
            """
        return ["sh", "-c", script, namespace]
    }
}
