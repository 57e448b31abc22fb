import Configuration
import Glibc
import MeshBase
import NetAddress
import Storage

/// The default API socket: the system-wide one, or one in the user's state directory if the user
/// cannot write there.
package enum DefaultAPIAddress {
    static var forNode: APIAddress { own ?? DaemonOptions.defaultAPI }

    /// The default for commands: the user's own node if it exists, otherwise the system-wide node.
    package static var forCommands: APIAddress {
        guard case .unix(let path)? = own, access(path, F_OK) == 0 else {
            return DaemonOptions.defaultAPI
        }
        return .unix(path: path)
    }

    /// `nil` if the user can use the system-wide path.
    private static var own: APIAddress? {
        guard geteuid() != 0, case .unix(let usual) = DaemonOptions.defaultAPI,
            access(usual.parentPath, W_OK) != 0,
            let state = try? StateLocation.find(chosen: nil).path
        else { return nil }
        return APIAddress("unix:\(state)/api.sock")
    }
}
