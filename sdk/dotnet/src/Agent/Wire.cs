using System.Text.Json.Serialization;

namespace Orrery;

/// <summary>The JSON encoding of the protocol (agent-protocol.md, "Frames and messages").</summary>
internal static class Wire
{
    private static readonly JsonSerializerOptions Json = new()
    {
        PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseLower,
        DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingDefault,
        MaxDepth = 128, // A payload has up to 64 levels, inside the levels of its frame.
    };

    /// <summary>Encodes one message, such as <c>new { Ack = id }</c>.</summary>
    public static byte[] Encode(object message) => JsonSerializer.SerializeToUtf8Bytes(message, Json);

    public static NodeMessage[] DecodeFrame(byte[] frame) => JsonSerializer.Deserialize<NodeMessage[]>(frame, Json) ?? [];

    /// <summary>Limits a string from the application. The encoder replaces a surrogate that loses its pair.</summary>
    public static string Truncate(string? text, int length) => text?.Length > length ? text[..length] : text ?? "";
}

/// <summary>JSON that is copied into a message unchanged, so that it keeps the size that was checked.</summary>
[JsonConverter(typeof(Converter))]
internal sealed record RawJson(byte[] Utf8)
{
    internal sealed class Converter : JsonConverter<RawJson>
    {
        public override RawJson Read(ref Utf8JsonReader reader, Type type, JsonSerializerOptions options) => throw new NotSupportedException();

        public override void Write(Utf8JsonWriter writer, RawJson value, JsonSerializerOptions options) =>
            writer.WriteRawValue(value.Utf8, skipInputValidation: true);
    }
}
