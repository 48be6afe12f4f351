namespace Orrery;

/// <summary>Numbers that the agent reports with its heartbeats, for display and job placement. Inject it anywhere. It is safe for concurrent use.</summary>
public sealed class AgentGauges
{
    private readonly Dictionary<string, double> values = [];

    /// <summary>Sets a gauge. An agent can have 64, with finite values and names of up to 200 characters.</summary>
    public void Set(string name, double value)
    {
        lock (values)
        {
            if (!double.IsFinite(value) || name.Length is 0 or > 200 || (values.Count == 64 && !values.ContainsKey(name)))
            {
                throw new ArgumentException($"Cannot set the gauge \"{name}\" to {value}; use up to 64 short names, and finite values.");
            }

            values[name] = value;
        }
    }

    internal Dictionary<string, double> Snapshot()
    {
        lock (values)
        {
            return new(values);
        }
    }
}
