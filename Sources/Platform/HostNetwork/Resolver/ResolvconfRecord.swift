import LinuxIO

/// The node's record in Debian's resolvconf or in openresolv.
struct ResolvconfRecord: Sendable {
    private let name: String

    /// Where Debian's resolvconf, openresolv and newer releases of openresolv store their records.
    private static let directories = ["interface", "interfaces", "keys"].map {
        "/run/resolvconf/\($0)"
    }

    init(interface: String) {
        // Both programs order records of tun0 before those of other interfaces.
        name = "tun0.\(interface.isEmpty ? "edgevpn" : interface)"
    }

    /// `nil` also when it is systemd-resolved's emulation, which accepts only interface names.
    static var program: String? {
        ChildCommand.find("resolvconf").flatMap { program in
            SystemFile.realPath(program)?.hasSuffix("resolvectl") == true ? nil : program
        }
    }

    /// - Parameter file: the host's resolv.conf.
    func observe(_ file: ResolvConf?) -> ResolvConf? {
        let directories = Self.directories.filter { FileStamp($0) != nil }
        var text = directories.compactMap { SystemFile.text("\($0)/\(name)") }.first
        if directories.isEmpty, file?.owner == .resolvconf, let program = Self.program {
            // An openresolv that was built with another state directory.
            text = ChildCommand.output(of: [program, "-l", name], limit: 4096)
        }
        return text.flatMap { $0.isEmpty ? nil : ResolvConf($0, realPath: name) }
    }

    /// The installation of either program or of systemd-resolved backs up resolv.conf, and Debian's
    /// resolvconf also makes it a record. Replaces the copies that begin with the line `header`.
    static func replaceCopies(of header: String, with original: String) throws(SystemCallError) {
        let record = "/run/resolvconf/interface/original.resolvconf"
        let backups = [
            ResolverReport.resolvconfBackup, "/etc/resolv.conf.bak",
            "/etc/.resolv.conf.systemd-resolved.bak",
        ]
        let copies = (backups + [record]).filter {
            SystemFile.text($0)?.hasPrefix(header + "\n") == true
        }
        for path in copies { try DurableFile.overwrite(path, with: original) }
        if copies.contains(record), let program { _ = try? ChildCommand.run([program, "-u"]) }
    }

    func add(_ text: String) throws(IntegrationProblem) { try run("-a", input: text) }

    func delete() throws(IntegrationProblem) { try run("-d", input: "") }

    private func run(_ option: String, input: String) throws(IntegrationProblem) {
        guard let program = Self.program else { throw .missing("resolvconf") }
        let code: Int32
        do throws(SystemCallError) {
            code = try ChildCommand.run([program, option, name], input: input)
        } catch {
            throw .system(error)
        }
        guard code == 0 else { throw .refused(program, "exit code \(code)") }
    }
}
