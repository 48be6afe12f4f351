using Microsoft.Extensions.Configuration;

namespace Orrery;

/// <summary>Reports options that would have no effect.</summary>
internal static class OptionChecks
{
    /// <summary>Rejects what the configuration binder would skip.</summary>
    public static void CheckSection(IConfigurationSection section)
    {
        var names = typeof(OrreryOptions).GetProperties().Select(p => p.Name).Except([nameof(OrreryOptions.OnStuck)]).ToList();
        foreach (var setting in section.GetChildren())
        {
            var name = names.Find(n => n.Equals(setting.Key, StringComparison.OrdinalIgnoreCase));
            var problem = name switch
            {
                null => $"is unknown; use one of {string.Join(", ", names)}",
                "Labels" when !string.IsNullOrEmpty(setting.Value) => $"must have a key for each label, as in {setting.Path}:zone=a",
                "Labels" or "Queues" => setting.GetChildren().Any(HasChildren) ? "must contain only strings" : null,
                _ => HasChildren(setting) ? "must be a single value" : null,
            };
            if (problem is not null)
            {
                throw new InvalidOperationException($"The setting {setting.Path} {problem}.");
            }
        }
    }

    /// <summary>Call this before applying the environment, which other programs share.</summary>
    public static void Check(OrreryOptions options, bool hasHandlers, ILogger logger)
    {
        if (!string.IsNullOrEmpty(options.Token) && !string.IsNullOrEmpty(options.TokenFile))
        {
            throw new InvalidOperationException("The Orrery options Token and TokenFile are both set; remove one.");
        }

        RequirePositive(nameof(options.Slots), options.Slots, options.Slots <= 0);
        RequirePositive(nameof(options.EnqueueTimeout), options.EnqueueTimeout, options.EnqueueTimeout <= TimeSpan.Zero);
        RequirePositive(nameof(options.RequestTimeout), options.RequestTimeout, options.RequestTimeout <= TimeSpan.Zero);

        // A web application and its worker may share their settings, so this is not an error.
        if (!hasHandlers && AgentOptionsIn(options) is { Length: > 0 } unused)
        {
            logger.LogWarning("These options have no effect, because no agent runs without AddHandler: {Options}", string.Join(", ", unused));
        }

        var addresses = OrreryOptions.SplitList(options.Address ?? OrreryOptions.Variable("ADDR"));
        if (!string.IsNullOrEmpty(options.CaFile) && !addresses.Any(address => Endpoints.Parse(address)?.Scheme == "https"))
        {
            logger.LogWarning("The option CaFile has no effect, because no Address starts with https://");
        }
    }

    private static bool HasChildren(IConfigurationSection setting) => setting.GetChildren().Any();

    private static void RequirePositive(string name, object? value, bool isInvalid)
    {
        if (isInvalid)
        {
            throw new InvalidOperationException($"The Orrery option {name} is {value}; use a positive value.");
        }
    }

    private static string[] AgentOptionsIn(OrreryOptions options)
    {
        (string Name, bool IsSet)[] all =
        [
            (nameof(options.AgentId), !string.IsNullOrEmpty(options.AgentId)),
            (nameof(options.Name), !string.IsNullOrEmpty(options.Name)),
            (nameof(options.Group), !string.IsNullOrEmpty(options.Group)),
            (nameof(options.Queues), options.Queues.Length > 0),
            (nameof(options.Slots), options.Slots is not null),
            (nameof(options.Labels), options.Labels.Count > 0),
            (nameof(options.OnStuck), options.OnStuck is not null),
        ];
        return [.. all.Where(option => option.IsSet).Select(option => option.Name)];
    }
}
