import Glibc
import LinuxIO
import Storage

/// Files in /run that describe this network namespace until the next boot.
package enum RunDirectory {
    package static let path: String = "/run/edgevpn"

    /// Other network namespaces may share /run and have interfaces of the same name.
    private static let suffix: String =
        "." + (SystemFile.linkTarget("/proc/self/ns/net") ?? "").filter(\.isNumber)

    static func file(_ name: String) -> String { "\(path)/\(name)\(suffix)" }

    /// The names of this namespace's files.
    static var names: [String] {
        let suffix = suffix
        return SystemFile.names(in: path).filter { $0.hasSuffix(suffix) }
            .map { String($0.dropLast(suffix.count)) }
    }

    /// Lets every user open the files whose own mode permits it.
    static func allowEntering() {
        var status = stat()
        if stat(path, &status) == 0 { chmod(path, status.st_mode & 0o7777 | 0o011) }
    }

    static let flowsPrefix: String = "flows."

    /// Opens the file in which an interface's pinned flows outlive the node.
    package static func openFlowFile(interface: String) throws(SystemCallError) -> Int32 {
        try SystemFile.makeDirectory(path)
        let name = file(flowsPrefix + interface)
        let descriptor = open(name, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0o600)
        guard descriptor >= 0 else { throw SystemCallError("open \(name)") }
        return descriptor
    }

    static func write(_ text: String, to name: String) throws(SystemCallError) {
        try SystemFile.makeDirectory(path)
        try FileReplacement(of: file(name), mode: .atMost(0o644), sync: .skipped).write(text)
    }
}

extension Journal {
    static let sysctlPrefix: String = "routes."

    /// Reads the journal: a line `NAME ORIGINAL APPLIED` for each sysctl, and an empty file for each
    /// claim.
    init(of intent: HostIntent) {
        self.init()
        let lines =
            SystemFile.text(RunDirectory.file(Self.sysctlPrefix + intent.interface))?.split(
                separator: "\n") ?? []
        for words in lines.map({ $0.split(separator: " ").map(String.init) }) where words.count == 3
        {
            sysctls.append(Entry(name: words[0], original: words[1], applied: words[2]))
        }
        let possible =
            [Self.exitClaim(intent.interface)] + Opening.names(for: intent).map(Self.firewalldClaim)
        claims = Set(possible.filter { access(RunDirectory.file($0), F_OK) == 0 })
    }

    func saveSysctls(of interface: String) throws(SystemCallError) {
        let text = sysctls.map { "\($0.name) \($0.original) \($0.applied)\n" }.joined()
        guard text.isEmpty else {
            return try RunDirectory.write(text, to: Self.sysctlPrefix + interface)
        }
        unlink(RunDirectory.file(Self.sysctlPrefix + interface))
    }
}
