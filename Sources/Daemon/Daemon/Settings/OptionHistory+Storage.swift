import JSONCoding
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

    /// Takes no lock. Returns `nil` if the file is missing or damaged.
    init?(inDirectory path: String) {
        guard let payload = try? OptionsFile.loadHistory(inDirectory: path),
            let history = try? decodeJSON(OptionHistory.self, from: payload)
        else { return nil }
        self = history
    }

    func save(in directory: StateDirectory) throws(StorageError) {
        try OptionsFile.history(in: directory).store((try? encodeJSON(self)) ?? [])
    }
}
