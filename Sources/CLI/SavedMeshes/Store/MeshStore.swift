import ClusterHost
import Configuration
import Daemon
import Glibc
import MeshBase
import ProcessSupport

/// The directory that holds a user's saved meshes.
package struct MeshStore: Sendable {
    let directory: String

    /// Leaves room for the API socket, whose path is limited to 107 bytes (unix(7)).
    private static let nameLimit: Int = 32

    package init(environment: [String: String] = ProcessInput.current.environment)
        throws(CommandFailure)
    {
        let bases = [
            environment["XDG_DATA_HOME"], environment["HOME"].map { "\($0)/.local/share" },
        ]
        guard let base = bases.compactMap(\.self).first(where: { $0.hasPrefix("/") }) else {
            throw .operating("HOME is not set", fix: "set HOME or XDG_DATA_HOME")
        }
        directory = "\(base)/edgevpn/meshes"
        var status = stat()
        guard stat(directory, &status) != 0 || status.st_uid == geteuid() else {
            throw .refused(
                "\(directory) belongs to another user",
                fix: "run the command as that user, without sudo")
        }
    }

    /// Sorted by name.
    package var all: [SavedMesh] {
        directoryEntries(directory).filter(Self.isName).map(mesh).filter {
            var status = stat()
            return stat($0.directory, &status) != 0 || status.st_mode & S_IFMT == S_IFDIR
        }
    }

    /// Whether `text` can be the name of one mesh, unlike a list, a pattern or `all`.
    package static func isName(_ text: String) -> Bool {
        (1...nameLimit).contains(text.utf8.count) && text != "all" && !"-.".contains(text.prefix(1))
            && text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_.".contains($0)) }
    }

    /// Resolves names, shell patterns and `all`, separated by commas. Each must match a mesh.
    package func select(_ selector: String) throws(CommandFailure) -> [SavedMesh] {
        let meshes = all
        var selected: Set<SavedMesh> = []
        for item in selector.split(separator: ",", omittingEmptySubsequences: false) {
            let pattern = item.split(whereSeparator: \.isWhitespace).joined(separator: " ")
            let matches = meshes.filter { pattern == "all" || fnmatch(pattern, $0.name, 0) == 0 }
            guard !matches.isEmpty else {
                let fix =
                    meshes.isEmpty
                    ? "this user has none in \(directory), so save one with `edgevpn-swift mesh add`"
                    : suggestion(
                        for: pattern, among: meshes.map(\.name),
                        else: "run `edgevpn-swift mesh list`")
                throw .usageError("mesh", "no saved mesh matches \(quoted(pattern))", fix: fix)
            }
            selected.formUnion(matches)
        }
        return meshes.filter(selected.contains)
    }

    package func named(_ name: String) throws(CommandFailure) -> SavedMesh {
        try Self.requireName(name)
        return try select(name)[0]
    }

    /// Saves a mesh, unless it is saved already. Replaces a damaged token, and a mesh that was never joined.
    /// Lets a mesh that has lost its state join with a new identity.
    ///
    /// - Parameter options: for the node's configuration file.
    package func add(_ name: String, token text: String, options: [NodeOption: [String]]) throws
        -> SavedMesh
    {
        try Self.requireName(name)
        let token = try parseToken(text, path: "--token-file")
        let mesh = mesh(name)
        let configuration = try Self.configuration(options, for: mesh)
        if let twin = all.first(where: { $0 != mesh && (try? $0.token())?.meshID == token.meshID })
        {
            throw CommandFailure.refused(
                "this mesh is saved already, as \(twin.name)",
                fix: "use that name, or create a separate token for each site")
        }
        if all.contains(mesh) {
            if (try? mesh.token()) == nil {
                try mesh.write(to: mesh.tokenFile) { Array(text.utf8) }
            }
            let isSame = fileText(mesh.tokenFile, limit: 1 << 16) == text
            if isSame, options.isEmpty || fileText(mesh.configFile, limit: 1 << 16) == configuration
            {
                if !mesh.hasState { try mesh.update { $0.hasJoined = false } }
                return mesh
            }
            guard try !mesh.record().hasJoined else {
                throw CommandFailure.refused(
                    "\(name) is saved already, with \(isSame ? "other options" : "another token")",
                    fix: isSame
                        ? "edit \(mesh.configFile)"
                        : "choose another name, or run `edgevpn-swift mesh remove \(name)` first")
            }
            try remove(mesh)
        }
        let draft = try makeDraft()
        defer { removeTree(draft.directory) }
        try createFile(draft.tokenFile, contents: Array(text.utf8))
        try createFile(draft.configFile, contents: Array(configuration.utf8))
        guard rename(draft.directory, mesh.directory) == 0 else {
            throw CommandFailure.file("create", mesh.directory)
        }
        try syncDirectory(directory)
        return mesh
    }

    package func remove(_ mesh: SavedMesh) throws(CommandFailure) {
        // A damaged mesh may have no usable lock.
        let lock = try? mesh.usersLock()
        defer { lock?.unlock() }
        guard lock?.tryLock(.exclusive) != false else {
            throw .refused("another command is using \(mesh.name)", fix: "stop that command first")
        }
        let trash = try makeDraft().directory
        defer { removeTree(trash) }
        guard rename(mesh.directory, "\(trash)/removed") == 0 else {
            throw .file("remove", mesh.directory)
        }
    }

    private func mesh(_ name: String) -> SavedMesh {
        SavedMesh(name: name, directory: "\(directory)/\(name)")
    }

    /// Creates a directory that ``all`` does not list.
    private func makeDraft() throws(CommandFailure) -> SavedMesh {
        let draft = mesh(".draft-\(UInt64.random(in: 0 ... .max))")
        var path = ""
        for name in draft.directory.split(separator: "/") {
            path += "/\(name)"
            guard mkdir(path, 0o700) == 0 || errno == EEXIST else { throw .file("create", path) }
        }
        return draft
    }

    /// Fixes the hostname, because a container gets a new one at each start.
    private static func configuration(_ options: [NodeOption: [String]], for mesh: SavedMesh)
        throws(CommandFailure) -> String
    {
        guard mesh.socket.utf8.count < MemoryLayout.size(ofValue: sockaddr_un().sun_path) else {
            throw .usageError(
                "mesh", "\(mesh.socket) is too long for a socket",
                fix: "choose a shorter name, or set XDG_DATA_HOME to a shorter path")
        }
        let resolved = try SettingsLoader(flags: options, configFile: nil, environment: [:])
            .resolve()
        let peers = options[.peer].map {
            "peer: [\($0.map(\.doubleQuoted).joined(separator: ", "))]\n"
        }
        return "hostname: \(resolved.hostname.doubleQuoted)\n" + (peers ?? "")
    }

    private static func requireName(_ name: String) throws(CommandFailure) {
        guard !isName(name) else { return }
        throw .usageError(
            "mesh", "this is not the name of one mesh",
            fix: "use up to \(nameLimit) letters, digits, '.', '_' and '-', other than all")
    }
}
