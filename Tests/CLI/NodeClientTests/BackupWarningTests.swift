import Foundation
import NodeClient
import Operations
import Testing

@Test(
    "The newest copy gets a warning only if its cluster has no copy from before the other cluster's",
    arguments: [([false, true], 1), ([true, false, true], 0), ([true, false], 1)])
func warnsOfEmptyCluster(isOfRunningCluster: [Bool], count: Int) throws {
    let backups = try isOfRunningCluster.enumerated().map { number, isRunning in
        let json = """
            {"id": "100-0000000\(number)-0123456789abcdef", "path": "", "createdUnixSeconds": 100,
             "isOfRunningCluster": \(isRunning), "isDamaged": false}
            """
        return try JSONDecoder().decode(StoredBackupModel.self, from: Data(json.utf8))
    }
    #expect(warnings(aboutCopy: try #require(backups.last).id, among: backups).count == count)
}
