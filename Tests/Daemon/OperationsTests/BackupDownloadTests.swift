import AccessPolicy
import ClusterModel
import HTTPAPI
import Operations
import Runtime
import Testing

@Suite("Downloading a backup")
struct BackupDownloadTests {
    private static let bytesPath: String = "/v1/cluster/backups/bytes"

    @Test(
        "A download resumes at an offset, also from a node that has only the base64 route",
        arguments: [true, false])
    func resumes(hasBytesRoute: Bool) async throws {
        try await withNode { node in
            let store = await node.runtime.backups
            let file = (0..<(hasBytesRoute ? 4_000_000 : 500_000)).map { UInt8($0 % 251) }
            try store.append(file, to: store.part(nil))
            let id = try store.identify(store.part(nil), createdUnixSeconds: 1, series: "00000000")
            try store.commit(store.part(nil), as: id, keeping: 1)
            let download = BackupDownload(of: "\(id)", isRemote: false) { request in
                // Each kind of node has to deliver the whole file through one route.
                guard hasBytesRoute == (request.target == Self.bytesPath) else {
                    throw RemoteRoutes.localOnly
                }
                return await APIRoutes(on: node.running).respond(to: request).body
            }
            var received: [UInt8] = []
            try await download.run(from: 1_000) { received += $0 }
            let isWhole = received == Array(file[1_000...])
            #expect(isWhole)
        }
    }

    @Test("The bytes need the backup grant or full local access, and are forwarded unchanged")
    func access() async throws {
        let request = APIRequest(method: "POST", target: Self.bytesPath)
        #expect(RemoteRoutes.requiredAccess(for: request) == .backup)
        #expect(APIResponse(remote: [0, 0x1B, 0xFF], to: request).body == [0, 0x1B, 0xFF])
        try await withNode { node in
            #expect(!APIRoutes(on: node.running).allowsReadOnlyClients(request))
            for (offset, count) in [(-1, 1), (Int.max, Int.max), (0, -1)] {
                let body = #"{"id": "none", "offset": \#(offset), "count": \#(count)}"#
                #expect(await node.ask("POST", Self.bytesPath, body).status == 404)
            }
        }
    }
}
