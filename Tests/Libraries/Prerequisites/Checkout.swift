/// Returns the absolute path of a file of the project, such as `docs/README.md`.
package func projectPath(_ path: String) -> String {
    let root: [Substring] = #filePath.split(separator: "/").dropLast(4)
    return "/\(root.joined(separator: "/"))/\(path)"
}
