import Administration
import ProcessSupport

/// A row of `mesh list`.
package struct MeshListing: Encodable {
    let mesh: String
    let directory: String
    let lastReachedUnixSeconds: Int64?
    let outstanding: [String]
    /// Set if the saved mesh is damaged.
    private(set) var problem: String?

    package init(_ saved: SavedMesh) {
        let record = try? saved.record()
        mesh = saved.name
        directory = saved.directory
        lastReachedUnixSeconds = record?.lastReachedUnixSeconds
        outstanding = record?.outstanding ?? []
        do { try saved.requireIntact() } catch { problem = errorSummary(error.description) }
    }

    package static func text(_ listings: [MeshListing]) -> String {
        guard !listings.isEmpty else {
            return "no meshes are saved; run `edgevpn-swift mesh add NAME --token-file FILE`"
        }
        let rows = listings.map {
            [
                $0.mesh, $0.lastReachedUnixSeconds.map(date) ?? "never",
                $0.outstanding.isEmpty ? "-" : $0.outstanding.joined(separator: "; "),
            ]
        }
        let problems = listings.flatMap {
            MeshResult($0.mesh, problems: [$0.problem].compactMap(\.self)).findingLines
        }
        return ([table(["MESH", "LAST REACHED", "OUTSTANDING"], rows)] + problems).joined(
            separator: "\n")
    }
}
