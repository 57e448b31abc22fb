import Glibc
import LinuxIO
import MeshBase
import ProcessSupport

/// The directories in which commands look for admin keys. A node never reads them.
///
/// Every file named `*.key` counts, so a key from `admin add` needs no particular name.
package struct AdminKeyStore {
    package struct StoredKey {
        package let key: AdminKey
        package let path: String
    }

    /// In order of preference. New keys are saved in the first.
    package let directories: [String]

    /// The store of the user who runs this process.
    package static var current: AdminKeyStore {
        // A static binary cannot load NSS modules, which getpwuid requires.
        let passwd = fileText("/etc/passwd", limit: 1 << 24) ?? ""
        return AdminKeyStore(
            environment: ProcessInput.current.environment, user: geteuid(), passwd: passwd)
    }

    /// Uses the user's configuration directory and, under sudo, also that of the invoking user.
    package init(environment: [String: String], user: UInt32, passwd: String) {
        func path(_ name: String) -> String? {
            environment[name].flatMap { $0.hasPrefix("/") ? $0 : nil }
        }
        func home(of user: String?) -> String? {
            passwd.split(separator: "\n").lazy
                .map { $0.split(separator: ":", omittingEmptySubsequences: false).map(String.init) }
                .first { $0.count == 7 && $0[2] == user && $0[5].hasPrefix("/") }?[5]
        }
        let ownHome = path("HOME") ?? home(of: "\(user)")
        var bases: [String?] = [path("XDG_CONFIG_HOME") ?? ownHome.map { "\($0)/.config" }]
        if user == 0, let invoker = path("SUDO_HOME") ?? home(of: environment["SUDO_UID"]) {
            // With `sudo -E`, root must not create directories in the invoking user's home.
            if ownHome == invoker { bases.insert(home(of: "0").map { "\($0)/.config" }, at: 0) }
            bases.append("\(invoker)/.config")
        }
        var seen: Set<String> = []
        directories = bases.compactMap { $0.map { "\($0)/edgevpn" } }
            .filter { seen.insert($0).inserted }
    }

    /// Returns the readable keys of a mesh.
    package func keys(of meshID: [UInt8]) -> [StoredKey] {
        directories.flatMap { directory -> [StoredKey] in
            SystemFile.names(in: directory).sorted().filter { $0.hasSuffix(".key") }.compactMap {
                name in
                let path = "\(directory)/\(name)"
                var status = stat()
                guard stat(path, &status) == 0, status.st_mode & S_IFMT == S_IFREG,
                    let key = try? AdminKeyFile.read(path), key.meshID == meshID
                else { return nil }
                return StoredKey(key: key, path: path)
            }
        }
    }

    /// Returns the path of the new file.
    package func save(_ key: AdminKey) throws(CommandFailure) -> String {
        guard let directory = directories.first else {
            throw .operating("this user has no home directory", fix: "set HOME")
        }
        var path = ""
        for name in directory.split(separator: "/") {
            path += "/\(name)"
            guard access(path, F_OK) == 0 || mkdir(path, 0o700) == 0 || errno == EEXIST else {
                throw .operating(
                    "\(path) cannot be created: \(String(cString: strerror(errno)))",
                    fix: "set XDG_CONFIG_HOME to a directory that you can write to")
            }
        }
        path += "/\(Array(key.meshID.prefix(4)).hex)-\(key.id.short).key"
        try AdminKeyFile.create(path, with: key)
        return path
    }

    /// Returns the key with the lowest position in `accepted`, which lists public keys in hex.
    ///
    /// - Parameter accepted: `nil` if the node is too old to report them.
    package func find(meshID: [UInt8], accepted: [String]?) throws(CommandFailure) -> StoredKey {
        let stored = keys(of: meshID)
        let usable = (accepted ?? stored.map { "\($0.key.id)" }).lazy.compactMap { id in
            stored.first { "\($0.key.id)" == id }
        }
        if let found = usable.first { return found }
        if let other = stored.first {
            throw .refused(
                "the key in \(other.path) is not authorized to run this command",
                fix: "pass the mesh's current owner key with --admin-key FILE")
        }
        throw .usageError(
            "--admin-key",
            "there is no admin key for this mesh in \(directories.joined(separator: " or "))",
            fix: "run the command on the machine that created the token, or pass --admin-key "
                + "FILE; if the mesh has no admin key, run `edgevpn-swift admin new`")
    }
}
