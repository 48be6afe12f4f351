using System.Reflection;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace Orrery;

/// <summary>Makes payloads and results arrive as they were sent. By default, System.Text.Json skips fields, tuples and read-only members.</summary>
internal static class PayloadJson
{
    public static JsonSerializerOptions Default { get; } = From(JsonSerializerOptions.Web);

    public static JsonSerializerOptions From(JsonSerializerOptions options) => new(options)
    {
        IncludeFields = true,
        TypeInfoResolver = options.TypeInfoResolver?.WithAddedModifier(AddSetters),
    };

    private static void AddSetters(JsonTypeInfo type)
    {
        foreach (var property in type.Properties)
        {
            var isReadOnly = property is { Get: not null, Set: null };
            if (isReadOnly && property.AttributeProvider is MemberInfo member && !IsIgnoredWhenReading(member))
            {
                property.Set = Setter(member);
            }
        }
    }

    private static bool IsIgnoredWhenReading(MemberInfo member) =>
        member.GetCustomAttribute<JsonIgnoreAttribute>()?.Condition == JsonIgnoreCondition.WhenReading;

    /// <summary>Returns null for a computed property.</summary>
    private static Action<object, object?>? Setter(MemberInfo member) => member switch
    {
        FieldInfo field => field.SetValue,
        PropertyInfo { CanWrite: true } property => property.SetValue,
        _ when BackingField(member) is { } field => field.SetValue,
        _ => null,
    };

    private static FieldInfo? BackingField(MemberInfo property) =>
        property.DeclaringType?.GetField($"<{property.Name}>k__BackingField", BindingFlags.Instance | BindingFlags.NonPublic);
}
