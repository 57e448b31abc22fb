import Glibc
import LinuxIO
import MeshBase

/// The node's own resolv.conf on disk, while the host's ``ResolvConfWriter`` writes another file.
///
/// Unlike a mount, it lets packages replace resolv.conf, and it keeps the inode, which the sandbox of
/// a service may have bound. The saved file is written first and removed last, so that every
/// interrupted change can be undone.
package struct ResolvConfDiversion: Sendable {
    package struct State: Hashable, Sendable {
        package var writer: ResolvConfWriter
        /// The node's file; `nil` if another program has overwritten or replaced it.
        package var text: String?
        /// Whether the hook is in place, and the DNS server has the writer's latest output.
        package var isCurrent: Bool = true
        /// Whether it dates from before the last boot.
        package var isStale: Bool = false

        package init(writer: ResolvConfWriter, text: String?) {
            self.writer = writer
            self.text = text
        }
    }

    let mount: ResolvConfMount

    /// The diverted writer, unless another node has diverted it.
    private var writer: ResolvConfWriter? {
        guard SystemFile.text(ResolvConfWriter.ownerFile) ?? mount.tag == mount.tag else {
            return nil
        }
        let all = ResolvConfWriter.allCases
        return all.first { FileStamp($0.savedFile) != nil }
            ?? all.first { Self.isWritten(ResolvConf.current, instead: $0) }
    }

    private static func isWritten(_ file: ResolvConf?, instead writer: ResolvConfWriter) -> Bool {
        file?.path == ResolvConf.path && file?.owner == .edgevpn
            && file?.text.contains(ResolvConf.note(diverting: writer)) == true
    }

    /// Adds the diversion to `host`, whose file becomes the writer's output.
    func observe(_ host: inout ResolverState) {
        guard let writer else { return }
        let isWritten = host.mounted == nil && Self.isWritten(host.file, instead: writer)
        var state = State(writer: writer, text: isWritten ? host.file?.text : nil)
        let copy = SystemFile.text(ResolvConfMount.originalFile)
        // A DHCP client empties its file before it writes it.
        let output = [SystemFile.text(writer.outputFile), copy, SystemFile.text(writer.savedFile)]
            .compactMap { $0 }.first { !$0.isEmpty }
        let hook = SystemFile.text(writer.hookFile) ?? ""
        state.isCurrent = copy == output ?? "" && writer.addingHook(to: hook) == hook
        state.isStale = FileStamp(ResolvConfWriter.ownerFile) == nil
        host.diversion = state
        if isWritten { host.file = ResolvConf(output ?? "", realPath: ResolvConf.path) }
    }

    /// Diverts `writer`, and writes `text` to resolv.conf. Changes only what differs.
    func begin(_ writer: ResolvConfWriter, text: String, original: String)
        throws(IntegrationProblem)
    {
        let hook = SystemFile.text(writer.hookFile) ?? ""
        let needsHook = writer.addingHook(to: hook) != hook
        do throws(SystemCallError) {
            // Afterward, the saved file belongs to the writer.
            if !Self.isWritten(ResolvConf.current, instead: writer)
                || FileStamp(writer.savedFile) == nil
            {
                try DurableFile.replace(writer.savedFile, with: original)
            }
            let copy = ResolvConfMount.originalFile
            if SystemFile.linkTarget(copy) != nil { unlink(copy) }
            try DurableFile.replace(copy, with: original)
            try DurableFile.replace(ResolvConfWriter.ownerFile, with: mount.tag)
            // Confined processes use these.
            for path in [copy, ResolvConfWriter.ownerFile, writer.savedFile] {
                SystemFile.copyLabel(from: ResolvConf.path, to: path)
            }
            RunDirectory.allowEntering()
            if needsHook {
                try SystemFile.makeDirectory(writer.hookFile.parentPath)
                try DurableFile.replace(writer.hookFile, with: writer.addingHook(to: hook))
            }
        } catch {
            throw .system(error)
        }
        if needsHook, writer == .networkManager, let failure = Self.reloadNetworkManager("conf") {
            throw .refused("nmcli", failure)
        }
        do throws(SystemCallError) {
            try DurableFile.overwrite(ResolvConf.path, with: text)
        } catch {
            throw .system(error)
        }
    }

    /// Restores the host's file, and removes the hook. Does nothing without a diversion.
    func end() throws(IntegrationProblem) {
        guard let writer else { return }
        let isOwner = unlink(ResolvConfWriter.ownerFile) == 0
        let original =
            [writer.savedFile, ResolvConfMount.originalFile].compactMap { SystemFile.text($0) }
            .first { !$0.isEmpty } ?? ""
        do throws(SystemCallError) {
            if Self.isWritten(ResolvConf.current, instead: writer) {
                try DurableFile.overwrite(ResolvConf.path, with: original)
            }
            try ResolvconfRecord.replaceCopies(of: mount.header, with: original)
            let rest = ResolvConfWriter.removingHook(from: SystemFile.text(writer.hookFile) ?? "")
            if rest.isEmpty, SystemFile.linkTarget(writer.hookFile) == nil {
                unlink(writer.hookFile)
            } else {
                try DurableFile.replace(writer.hookFile, with: rest)
            }
        } catch {
            throw .system(error)
        }
        if isOwner { unlink(ResolvConfMount.originalFile) }
        unlink(writer.savedFile)
        if writer == .networkManager {
            for part in ["conf", "dns-rc"] { _ = Self.reloadNetworkManager(part) }
        }
    }

    /// Returns why it failed.
    private static func reloadNetworkManager(_ part: String) -> String? {
        guard let program = ChildCommand.find("nmcli") else { return "the program is missing" }
        return ChildCommand.failure(of: [program, "general", "reload", part])
    }
}
