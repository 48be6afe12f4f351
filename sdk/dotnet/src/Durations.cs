using System.Globalization;
using System.Text.RegularExpressions;

namespace Orrery;

/// <summary>Durations in the API's syntax, such as <c>1m30s</c>.</summary>
internal static class Durations
{
    public static string Format(TimeSpan value) => FormattableString.Invariant($"{(long)Math.Ceiling(value.TotalMilliseconds)}ms");

    /// <summary>Returns null if the text is not a duration.</summary>
    public static TimeSpan? Parse(string text)
    {
        var match = Regex.Match(text, @"^(?:([0-9]+(?:\.[0-9]+)?)(ms|s|m|h|d))+$");
        if (!match.Success)
        {
            return null;
        }

        var parts = match.Groups[1].Captures.Zip(match.Groups[2].Captures, (number, unit) =>
            double.Parse(number.Value, CultureInfo.InvariantCulture) * Seconds(unit.Value));
        return TimeSpan.FromSeconds(parts.Sum());
    }

    private static double Seconds(string unit) => unit switch { "ms" => 0.001, "s" => 1, "m" => 60, "h" => 3600, _ => 86400 };
}
