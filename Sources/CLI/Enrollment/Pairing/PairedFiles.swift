import Configuration
import Daemon
import Glibc
import Installer
import MeshBase
import NetAddress
import Pairing
import ProcessSupport
import Storage

/// The files in which a new machine stores the received token and options.
package struct PairedFiles {
    var token: String
    var options: String

    package init(token: String, options: String) {
        self.token = token
        self.options = options
    }

    /// Whether these are the paths that the service reads.
    var areDefaultPaths: Bool {
        token == InstalledService.tokenFile && options == InstalledService.configFile
    }

    /// The file that gets the options. The installed file may belong to a package, whose upgrade
    /// stops at a prompt if the file was edited.
    private var target: String {
        options == InstalledService.configFile && access(options, F_OK) == 0
            ? "\(ConfigFiles.installedDropIns)/10-pairing.yaml" : options
    }

    var hasToken: Bool {
        (try? readFile(token, limit: 1))?.isEmpty == false
    }

    /// Throws if the machine already has a token or the files cannot be written.
    package func check() throws(CommandFailure) {
        if hasToken {
            throw .refused(
                "this machine already has a token in \(token)",
                fix: "run `pair accept` to send it to another machine, or remove the file to "
                    + "join a different mesh")
        }
        for path in [token, target] {
            let directory = path.parentPath
            if access(directory, F_OK) != 0 { try make(directory) }
            guard access(directory, W_OK | X_OK) == 0 else {
                throw .operating(
                    "cannot write to \(directory): \(String(cString: strerror(errno)))",
                    fix: "run this command as root, or choose other files with --token-file "
                        + "and --config")
            }
        }
    }

    private func make(_ directory: String) throws(CommandFailure) {
        do throws(FileSystemError) {
            try LinuxFileSystem().makeDirectory(directory, mode: 0o700)
        } catch {
            throw .operating("\(error)", fix: "create the directory, or run this command as root")
        }
    }

    /// Stores the package atomically: the token is written last, and the service starts only if it
    /// exists.
    ///
    /// - Throws: the reason for a failure, which is shown on the member.
    package func store(_ package: PairingPackage, from member: IPAddress) throws(ReadFailure) {
        guard !hasToken else {
            throw ReadFailure(reason: "a token file was created during pairing")
        }
        let text = String(decoding: package.token, as: UTF8.self)
        guard (try? parseToken(text, path: "token")) != nil else {
            throw ReadFailure(reason: "this release does not support the token's format")
        }
        let target = target
        let merged = try merge(
            PairedFiles.options(of: package, from: member),
            into: fileText(target, limit: 65_536), at: target)
        let tokenFile = FileReplacement(of: token, mode: .atMost(0o600))
        let optionsFile = FileReplacement(of: target, mode: .atMost(0o600))
        defer {
            tokenFile.discard()
            optionsFile.discard()
        }
        do throws(FileSystemError) {
            try tokenFile.stage(Array("\(text)\n".utf8))
            if let merged { try optionsFile.replace(with: Array(merged.utf8)) }
            try tokenFile.commit()
        } catch {
            throw ReadFailure(reason: "\(error)")
        }
    }

    /// The key for the member's UDP port. It is not an option, but becomes part of `peer`.
    static let portName = "member-port"

    /// Returns the options with the member added as a peer, for networks without multicast.
    private static func options(
        of package: PairingPackage, from member: IPAddress
    ) -> [PairingPackage.Option] {
        var options = package.options
        let port = options.first { $0.name == portName }?.values.first.flatMap { UInt16($0) }
        guard let port, !member.isLinkLocal else { return options }
        let location = "\(SocketAddress(ip: member, port: port))"
        let peers = options.firstIndex { $0.name == NodeOption.peer.rawValue }
        if let peers {
            options[peers].values.append(location)
        } else {
            options.append(.init(name: NodeOption.peer.rawValue, values: [location]))
        }
        return options
    }

    /// Returns the text for `target` with the missing mesh-wide options added; `nil` if none is
    /// missing.
    private func merge(
        _ received: [PairingPackage.Option], into old: String?, at target: String
    ) throws(ReadFailure) -> String? {
        let isNew = access(options, F_OK) != 0
        let files = isNew ? ConfigFiles.dropIns(of: options) : ConfigFiles.read(options)
        let problems = files.flatMap(\.problems)
        guard problems.isEmpty else { throw ReadFailure(reason: "\(ConfigErrors(problems))") }
        let known = ConfigSources(files: files).settings
        var missing: [NodeOption: [String]] = [:]
        for entry in received {
            // A later release may have more options than this one.
            guard let option = NodeOption(rawValue: entry.name), option.isShared,
                known[option] == nil
            else { continue }
            guard entry.values.allSatisfy({ $0 == $0.printable }) else {
                throw ReadFailure(
                    reason: "the option \(option.rawValue) contains unprintable characters")
            }
            missing[option] = entry.values
        }
        if !isNew, missing.isEmpty { return nil }
        let start = old ?? "# Options that this machine received when it was paired.\n"
        let text =
            isNew
            ? ServiceConfigFile.text(missing) : ServiceConfigFile.appending(missing, to: start)
        let result = [ConfigFile(parsing: text, path: target)] + files.filter { $0.path != target }
        guard ServiceConfigFile.resolve(result) != nil else {
            throw ReadFailure(reason: "the received options conflict with \(options)")
        }
        return text
    }
}
