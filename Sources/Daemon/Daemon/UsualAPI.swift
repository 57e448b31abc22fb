import Configuration
import Glibc
import Storage

/// The socket of a node when nobody names one: root's, or for a user who may not write there one beside the
/// user's own state.
package enum UsualAPI {
    static var ofNode: APIAddress { own ?? NodeConfig.defaultAPI }

    /// Where commands look: at the user's own node if there is one, else at the machine's.
    package static var ofClient: APIAddress {
        guard case .unix(let path)? = own, access(path, F_OK) == 0 else {
            return NodeConfig.defaultAPI
        }
        return .unix(path: path)
    }

    /// `nil` for who may use the usual place.
    private static var own: APIAddress? {
        guard geteuid() != 0, case .unix(let usual) = NodeConfig.defaultAPI,
            access(String(usual.prefix(upTo: usual.lastIndex(of: "/") ?? usual.endIndex)), W_OK)
                != 0,
            let state = try? StateLocation.find(chosen: nil).path
        else { return nil }
        return APIAddress("unix:\(state)/api.sock")
    }
}
