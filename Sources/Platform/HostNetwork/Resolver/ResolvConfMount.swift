import Glibc
import LinuxIO

/// The node's own resolv.conf, bind-mounted over the host's where no program can be diverted.
package struct ResolvConfMount: Sendable {
    /// A copy of the host's file, or a link to it, where the DNS server finds its upstreams.
    package static let originalFile = "\(RunDirectory.path)/resolv.conf.original"

    let tag: String

    init(interface: String) {
        tag = interface.isEmpty ? "-" : interface
    }

    /// The first line of the node's file.
    var header: String { "\(ResolvConf.marker) \(tag)" }
    private var ownFile: String { "\(RunDirectory.path)/resolv.conf.\(tag)" }

    /// The host's file and the mount; the other fields stay empty.
    func observe() -> ResolverState {
        var host = ResolverState()
        host.file = ResolvConf.current
        guard let visible = host.file, isMounted(on: visible.path) else { return host }
        host.mounted = visible.text
        // If the run directory was deleted, the mount cannot be rewritten and has to be replaced.
        let saved = FileStamp(ownFile) == nil ? nil : SystemFile.text(Self.originalFile)
        let path = SystemFile.linkTarget(Self.originalFile) ?? visible.path
        host.file = saved.map { ResolvConf($0, realPath: path) }
        return host
    }

    private func isMounted(on path: String) -> Bool {
        if let own = FileStamp(ownFile), own == FileStamp(path) { return true }
        let start = "\(header)\n\(ResolvConf.note(diverting: nil))"
        return SystemFile.text(path)?.hasPrefix(start) ?? false
    }

    func mount(_ text: String, original: String) throws(IntegrationProblem) {
        try unmount()
        let file = ResolvConf(original, realPath: SystemFile.realPath(ResolvConf.path) ?? "")
        let target = file.isLinkCovered ? ResolvConf.path : file.path
        do throws(SystemCallError) {
            unlink(Self.originalFile)
            if !file.isLinkCovered {
                try SystemFile.write(original, to: Self.originalFile)
            } else if symlink(file.path, Self.originalFile) != 0 {
                throw SystemCallError("link \(Self.originalFile)")
            }
            try SystemFile.write(text, to: ownFile)
            try SystemFile.write(target, to: targetFile)
            // Unprivileged and confined processes read these, including the node's own.
            for path in [Self.originalFile, ownFile] { chmod(path, 0o644) }
            SystemFile.copyLabel(from: file.path, to: ownFile)
            RunDirectory.allowEntering()
        } catch {
            throw .system(error)
        }
        do throws(SystemCallError) {
            try SystemFile.cover(target, with: ownFile)
        } catch {
            throw error.code == EPERM ? .mountDenied : .system(error)
        }
    }

    func rewrite(_ text: String) throws(IntegrationProblem) {
        do throws(SystemCallError) {
            try DurableFile.overwrite(ResolvConf.path, with: text)
        } catch {
            throw .system(error)
        }
    }

    /// Holds the mount point, which resolv.conf no longer leads to after its link is replaced.
    private var targetFile: String { "\(ownFile).target" }

    /// Unmounts the node's file if it is mounted, and deletes it.
    ///
    /// - Parameter replacement: new content for the host's file.
    func unmount(replacement: String? = nil) throws(IntegrationProblem) {
        var wasMounted = false
        do throws(SystemCallError) {
            for path in [ResolvConf.path, SystemFile.text(targetFile) ?? ""]
            where isMounted(on: path) {
                try SystemFile.unmountFile(path)
                wasMounted = true
            }
            guard wasMounted else { return }
            for path in [ownFile, targetFile, Self.originalFile] { unlink(path) }
            if let replacement { try SystemFile.write(replacement, to: ResolvConf.path) }
        } catch {
            throw .system(error)
        }
        // systemd-resolved has adopted the node as a server, and keeps it until it restarts.
        if ResolvConf.current?.path == ResolvConf.uplinkPath,
            let program = ChildCommand.find("systemctl")
        {
            _ = try? ChildCommand.run([program, "--no-block", "try-restart", "systemd-resolved"])
        }
        // NetworkManager could not replace its file while the mount was there.
        if ResolvConf.current?.owner == .networkManager, let program = ChildCommand.find("nmcli") {
            _ = try? ChildCommand.run([program, "general", "reload", "dns-rc"])
        }
    }
}
