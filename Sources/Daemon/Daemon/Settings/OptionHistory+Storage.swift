import Configuration
import HTTPAPI
import Storage

extension OptionHistory {
    /// Returns `nil` if the file is damaged.
    init?(in directory: StateDirectory) {
        do {
            let stored = try OptionsFile.history(in: directory).load()
            self =
                try stored.map { try decodeJSON(OptionHistory.self, from: $0.payload) }
                ?? OptionHistory()
        } catch {
            return nil
        }
    }

    func save(in directory: StateDirectory) throws(StorageError) {
        try OptionsFile.history(in: directory).store((try? encodeJSON(self)) ?? [])
    }
}
