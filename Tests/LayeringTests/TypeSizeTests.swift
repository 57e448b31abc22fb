import Testing

@Suite("Type sizes")
struct TypeSizeTests {
    private static let limit = 1_000

    /// The types above the limit, each with the length that it must not exceed. Only lower these.
    private static let largeTypes: [String: Int] = [
        "PathFinder": 2_350,
        "BootstrapElection": 2_270,
        "Node": 2_160,
        "PacketWorker": 1_940,
        "Records": 1_410,
        "Roster": 1_390,
        "DatastoreHost": 1_380,
        "LedgerState": 1_280,
        "AdminSession": 1_200,
        "Cluster": 1_200,
        "LeaseManager": 1_160,
        "Reachability": 1_130,
        "Peering": 1_110,
        "Lifecycle": 1_050,
        "BootstrapSimulation": 1_030,
    ]

    /// The lines of each top-level type of a module, with those of its extensions.
    private func sizes(in target: String) throws -> [String: Int] {
        let declaration = /^(?:[@\w()]+ )*?(?:struct|class|enum|actor|extension) (\w+)/
        var sizes: [String: Int] = [:]
        for path in SourceTree.files(in: SourceTree.folder(of: target), suffixes: [".swift"]) {
            var type: String?
            for line in try SourceTree.lines(path) {
                if type == nil, line.first?.isLetter == true || line.first == "@" {
                    type = line.firstMatch(of: declaration).map { String($0.1) }
                }
                guard let current = type else { continue }
                sizes[current, default: 0] += 1
                if line.first != " ", line.hasSuffix("}") { type = nil }
            }
        }
        return sizes
    }

    @Test("No type exceeds the line limit, counting its extensions")
    func typesStaySmall() throws {
        var large: Set<String> = []
        for target in SourceTree.targets {
            for (type, count) in try sizes(in: target) where count > Self.limit {
                large.insert(type)
                #expect(
                    count <= Self.largeTypes[type] ?? Self.limit,
                    """
                    \(target).\(type) has \(count) lines: move a group of properties and their \
                    methods into a type that owns that state
                    """)
            }
        }
        #expect(large.isSuperset(of: Self.largeTypes.keys), "remove the types that have shrunk")
    }
}
