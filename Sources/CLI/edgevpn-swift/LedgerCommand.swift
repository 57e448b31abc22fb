import ArgumentParser
import Glibc
import NodeClient
import Operations

struct LedgerCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "ledger",
        abstract: "Read and write the ledger, a signed key-value store shared by all nodes.",
        discussion: """
            Examples:

              edgevpn-swift ledger put settings color blue
              edgevpn-swift ledger get settings
              edgevpn-swift ledger watch settings color
            """,
        subcommands: [Get.self, Put.self, Delete.self, Watch.self])

    struct Get: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "get", abstract: "List all entries, or the entries of one bucket or key.")

        @Argument(help: "The bucket.") var bucket: String?
        @Argument(help: "The key.") var key: String?
        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let entries = try await node.ask(ListEntries(bucket: bucket, key: key))
            try output.show(entries) { ledgerTable(entries) }
        }
    }

    struct Put: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "put", abstract: "Set this node's value for a key.")

        @Argument(help: "The bucket.") var bucket: String
        @Argument(help: "The key.") var key: String
        @Argument(help: "The value, at most 4 KiB. Use - to read it from standard input.")
        var value: String
        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let bytes = value == "-" ? readInput(limit: 4_097) : Array(value.utf8)
            let entry = try await node.ask(PutEntry(bucket: bucket, key: key, value: bytes))
            try output.show(entry) { "\(entry.bucket)/\(entry.key) version \(entry.version)" }
        }

        /// Reads standard input up to `limit` bytes, which is one more than the maximum value size.
        private func readInput(limit: Int) -> [UInt8] {
            var result: [UInt8] = []
            var chunk = [UInt8](repeating: 0, count: limit)
            while result.count < limit {
                let count = read(STDIN_FILENO, &chunk, limit - result.count)
                guard count > 0 else { break }
                result += chunk.prefix(count)
            }
            return result
        }
    }

    struct Delete: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "delete", abstract: "Delete this node's entry for a key.",
            aliases: ["rm", "remove"])

        @Argument(help: "The bucket.") var bucket: String
        @Argument(help: "The key.") var key: String
        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            _ = try await node.ask(DeleteEntry(bucket: bucket, key: key))
            try output.show(["bucket": bucket, "key": key]) { "\(bucket)/\(key) deleted" }
        }
    }

    struct Watch: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "watch",
            abstract: "Print the current entries, then each change, until interrupted.",
            discussion: """
                Each line shows `put` or `delete`, followed by the bucket, key, owner, version \
                and value. With --json, each line is an object with `event` and `entry`. Text \
                output escapes control characters in values; JSON output preserves them. If the \
                node restarts, the command waits for it.
                """)

        @Argument(help: "The bucket.") var bucket: String?
        @Argument(help: "The key.") var key: String?
        @Option(help: "Exit after printing this many lines.") var count: Int?
        @OptionGroup var node: APIOptions
        @OptionGroup var output: OutputOptions

        func validate() throws {
            if let count, count < 1 { throw ValidationError("--count is \(count); use 1 or more") }
        }

        func run() async throws {
            try await LedgerWatch(bucket: bucket, key: key, json: output.json)
                .run(try node.client(timeout: .seconds(70)), count: count)
        }
    }
}
