import Daemon
import ProcessSupport
import Storage

extension Installation {
    /// The systemd unit. Requires systemd 247 or later.
    ///
    /// The node creates its state directory. With `StateDirectory=`, systemd would fail to start the
    /// service if that directory is a symbolic link to another disk.
    var systemdUnit: String {
        """
        # Runs the edgevpn-swift node. Set its options in \(ConfigFiles.installedDropIns)/*.yaml.

        [Unit]
        Description=edgevpn-swift peer-to-peer mesh VPN
        Documentation=man:edgevpn-swift(1)
        Wants=\(Self.guardName).service
        After=network.target \(Self.guardName).service
        # Network file systems are mounted after the node is ready, and unmounted before it stops.
        Wants=remote-fs-pre.target
        Before=remote-fs-pre.target
        RequiresMountsFor=\(StateLocation.defaultStatePath)
        ConditionPathExists=\(InstalledService.tokenFile)
        StartLimitIntervalSec=0

        [Service]
        Type=notify
        ExecStart=\(program) up --config \(InstalledService.configFile)
        ExecReload=\(program) reload --service-pid $MAINPID
        LoadCredential=edgevpn-token:\(InstalledService.tokenFile)
        # The default of 90 s is too short for the first start of an old board.
        TimeoutStartSec=10min
        WatchdogSec=2min
        Restart=on-failure
        RestartSec=2
        # Restarting does not fix a configuration error (2) or a refusal for safety (3).
        RestartPreventExitStatus=2 3

        # The datastore keeps running while the node restarts, and a cleanup process outlives
        # the node to undo its changes to this machine.
        KillMode=process
        OOMScoreAdjust=-900
        OOMPolicy=continue

        # K3s may run as a child process, and its containers inherit these limits.
        Delegate=yes
        LimitNOFILE=1048576
        LimitNPROC=infinity
        TasksMax=infinity

        [Install]
        WantedBy=multi-user.target

        """
    }

    static let guardName: String = "edgevpn-swift-guard"

    /// Runs at every boot at which the node is enabled.
    var guardUnit: String {
        """
        # Keeps the mesh's traffic off the network until the node has started.

        [Unit]
        Description=edgevpn-swift kill switch and unreachable routes
        Documentation=man:edgevpn-swift(1)
        DefaultDependencies=no
        # nftables.service may flush all tables.
        After=local-fs.target systemd-sysctl.service nftables.service
        Wants=network-pre.target
        Before=network-pre.target shutdown.target
        Conflicts=shutdown.target
        ConditionPathExists=\(InstalledService.tokenFile)

        [Service]
        Type=oneshot
        RemainAfterExit=yes
        ExecStart=\(program) \(StoppedProtection.bootArgument)
        TimeoutStartSec=1min

        """
    }

    /// The OpenRC equivalent of ``guardUnit``, for the boot runlevel.
    var guardOpenRCScript: String {
        """
        #!/sbin/openrc-run
        # Keeps the mesh's traffic off the network until the node has started.

        description="edgevpn-swift kill switch and unreachable routes"

        depend() {
            after localmount sysctl nftables
            before net networking
        }

        start() {
            [ -s \(InstalledService.tokenFile) ] || return 0
            ebegin "Blocking the mesh's traffic until the node starts"
            \(program) \(StoppedProtection.bootArgument)
            eend $?
        }

        """
    }

    /// A template that other units require to wait for a condition of `wait-for`.
    var waitUnit: String {
        """
        # Waits for the condition after the @, such as machine:NAME, peers:2 or cluster.

        [Unit]
        Description=Wait for %i in the edgevpn-swift mesh
        Documentation=man:edgevpn-swift(1)
        Wants=edgevpn-swift.service
        After=edgevpn-swift.service

        [Service]
        Type=oneshot
        ExecStart=\(program) wait-for %i
        TimeoutStartSec=5min

        """
    }

    /// An opt-in unit for machines that have no token yet.
    var pairingUnit: String {
        """
        # Shows a pairing code on the console until this machine has a token.

        [Unit]
        Description=edgevpn-swift pairing code on the console
        Documentation=man:edgevpn-swift(1)
        After=network.target getty.target
        ConditionFileNotEmpty=!\(InstalledService.tokenFile)
        StartLimitIntervalSec=0

        [Service]
        Type=idle
        ExecStart=\(program) pair --at-boot
        Restart=on-failure
        RestartSec=10
        RestartPreventExitStatus=2 3

        [Install]
        WantedBy=multi-user.target

        """
    }

    var openRCScript: String {
        """
        #!/sbin/openrc-run
        # Runs the edgevpn-swift node. Set its options in \(ConfigFiles.installedDropIns)/*.yaml.

        description="edgevpn-swift peer-to-peer mesh VPN"
        supervisor=supervise-daemon
        command=\(program)
        command_args="up --config \(InstalledService.configFile) --token-file \(InstalledService.tokenFile)"
        output_log=\(InstalledService.logFile)
        error_log=\(InstalledService.logFile)
        respawn_delay=2
        respawn_max=0
        extra_started_commands="reload"

        depend() {
            after localmount bootmisc net firewall
            before netmount nfsmount
        }

        start_pre() {
            if [ ! -s \(InstalledService.tokenFile) ]; then
                eerror "\(InstalledService.tokenFile) is missing: save the mesh's token to that file"
                return 1
            fi
            # Inherited by the node.
            echo -900 >/proc/self/oom_score_adj || true
        }

        # Dependent services start when this returns. A node that fails must not hold up the boot.
        start_post() {
            \(program) wait-for node --timeout 20 || true
        }

        reload() {
            ebegin "Reloading $RC_SVCNAME"
            \(program) reload --service-pid "$(service_get_value child_pid)"
            eend $?
        }

        """
    }

    /// The OpenRC equivalent of ``pairingUnit``.
    var pairingOpenRCScript: String {
        """
        #!/sbin/openrc-run
        # Shows a pairing code on the console until this machine has a token.

        description="edgevpn-swift pairing code on the console"
        pidfile=/run/edgevpn-swift-pair.pid

        depend() {
            after *
        }

        start() {
            [ ! -s \(InstalledService.tokenFile) ] || return 0
            ebegin "Showing a pairing code on the console"
            # Otherwise OpenRC reports the service as crashed once pairing has finished.
            env -u RC_SVCNAME start-stop-daemon --start --background --make-pidfile \\
                --pidfile "$pidfile" --exec \(program) -- pair --at-boot
            eend $?
        }

        stop() {
            start-stop-daemon --stop --pidfile "$pidfile" --exec \(program) || true
        }

        """
    }
}
