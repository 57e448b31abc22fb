/// The cloud-config with which a Kairos image keeps the operator's files across reboots. Kairos has
/// /etc in memory, except for the paths that immucore reads from its layout file after the stage
/// `rootfs` (Kairos v4.2, immucore/pkg/state/steps_shared.go).
package enum KairosLayout {
    package static let path: String = "/system/oem/90_edgevpn-swift.yaml"

    /// The token and the main file stay in memory, so that the service waits for the provider.
    private static let persistentPaths: [String] = ["/etc/edgevpn/config.d", "/etc/edgevpn/hooks"]

    /// A recovery system has no persistent paths, and must not get any.
    package static let text: String = """
        # Written by edgevpn-swift.
        name: Keep the drop-ins and hooks of edgevpn-swift
        stages:
          rootfs.after:
            - name: Extend the persistent paths
              if: grep -q ^PERSISTENT_STATE_PATHS= /run/cos/cos-layout.env
              commands:
                - |
                  . /run/cos/cos-layout.env
                  sed -i /^PERSISTENT_STATE_PATHS=/d /run/cos/cos-layout.env
                  paths="$PERSISTENT_STATE_PATHS \(persistentPaths.joined(separator: " "))"
                  printf '\\nPERSISTENT_STATE_PATHS="%s"\\n' "$paths" >>/run/cos/cos-layout.env

        """
}
