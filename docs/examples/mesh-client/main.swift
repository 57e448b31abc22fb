// Joins a mesh without root, sends a line to a member's TCP port and prints the response:
//
//     EDGEVPN_TOKEN=$(cat token) swift run mesh-client ./state anna 7000 hello

import EdgeVPN
import Glibc

let arguments = CommandLine.arguments
guard arguments.count == 5, let port = UInt16(arguments[3]), let token = getenv("EDGEVPN_TOKEN")
else {
    print("usage: EDGEVPN_TOKEN=TOKEN mesh-client STATE-DIRECTORY MEMBER PORT MESSAGE")
    exit(2)
}

do {
    var options = Mesh.Options(token: String(cString: token), stateDirectory: arguments[1])
    options.hostname = "mesh-client"
    let mesh = try await Mesh.join(options)
    let member = try await mesh.waitForMember(named: arguments[2])
    let connection = try await mesh.connect(to: member.name, port: port)
    try await connection.write(Array("\(arguments[4])\n".utf8))
    try await connection.finishWriting()
    var response: [UInt8] = []
    while let bytes = try await connection.read() { response += bytes }
    try await connection.close()
    await mesh.stop()
    print(String(decoding: response, as: UTF8.self))
} catch {
    print("error: \(error)")
    exit(1)
}
