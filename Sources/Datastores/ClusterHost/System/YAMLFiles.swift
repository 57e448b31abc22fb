import Configuration
import MeshBase
import YAML

/// Reads a file in one of YAML's encodings: UTF-8, or UTF-16 with a byte order mark.
func readYAMLText(_ path: String) throws(HostFailure) -> String {
    String(decoding: utf8Bytes(ofFile: try readFile(path)), as: UTF8.self)
}

/// Returns the first document of a YAML or JSON file.
func readYAMLFile(_ path: String) throws(HostFailure) -> YAMLValue {
    let text = try readYAMLText(path)
    do throws(ConfigError) {
        if let document = try readYAMLDocuments(text, file: path).first { return document }
    } catch {
        throw HostFailure(error.description)
    }
    throw HostFailure("\(path) is empty")
}
