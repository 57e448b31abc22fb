import Configuration
import Foundation
import HTTPAPI

/// Returns the status of the node whose API socket is at `path`, or `nil` if it does not respond.
///
/// Labs poll the status often, and starting `status --json` costs more than the node's own work.
func nodeStatus<Status: Decodable>(at path: String, within limit: Duration = .seconds(10))
    async throws -> Status?
{
    let request = APIRequest(method: "GET", target: "/v1/status")
    guard let response = try? await APIClient(.unix(path: path), timeout: limit).send(request),
        response.status == 200
    else { return nil }
    return try JSONDecoder().decode(Status.self, from: Data(response.body))
}
