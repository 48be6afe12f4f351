namespace Orrery;

/// <summary>A successful response of the HTTP API.</summary>
/// <param name="Status">The HTTP status, from 200 to 299.</param>
/// <param name="Body">The body, which is empty for some requests, such as deletions.</param>
public sealed record ApiResponse(int Status, byte[] Body)
{
    /// <summary>Parses the body. Its properties have the API's names, such as <c>next_cursor</c>.</summary>
    /// <exception cref="JsonException">The body is not JSON.</exception>
    public JsonElement Json => JsonElement.Parse(Body, new JsonDocumentOptions { MaxDepth = 128 });
}
