namespace Orrery;

/// <summary>
/// The settings of the client and the agent. Each comes from your code, or else from the host's
/// <c>Orrery</c> configuration section, or else from the environment variable that it names.
/// </summary>
public sealed class OrreryOptions
{
    /// <summary>Node URLs, separated by commas (<c>ORRERY_ADDR</c>). The default is <c>http://127.0.0.1:7700</c>.</summary>
    public string? Address { get; set; }

    /// <summary>The namespace (<c>ORRERY_NAMESPACE</c>).</summary>
    public string? Namespace { get; set; }

    /// <summary>The access token (<c>ORRERY_TOKEN</c>).</summary>
    public string? Token { get; set; }

    /// <summary>A file with the token (<c>ORRERY_TOKEN_FILE</c>). Use it instead of <see cref="Token"/>. It may change at any time.</summary>
    public string? TokenFile { get; set; }

    /// <summary>A PEM file with the only CAs to trust (<c>ORRERY_CA_FILE</c>). It may change at any time.</summary>
    public string? CaFile { get; set; }

    /// <summary>Allows sending the token over plain HTTP to other machines (<c>ORRERY_INSECURE</c>).</summary>
    public bool? Insecure { get; set; }

    /// <summary>The deadline for all tries of an enqueue (<c>ORRERY_ENQUEUE_TIMEOUT</c>). The default is 5 seconds, plus one for each 256 KiB.</summary>
    public TimeSpan? EnqueueTimeout { get; set; }

    /// <summary>The deadline for all tries of any other request. The default is 30 seconds.</summary>
    public TimeSpan RequestTimeout { get; set; } = TimeSpan.FromSeconds(30);

    /// <summary>
    /// The agent's ID (<c>ORRERY_AGENT_ID</c>), which only one process can use at a time. By default, each
    /// process generates one. After a crash, a restart with the same ID resumes jobs without waiting for their leases.
    /// </summary>
    public string? AgentId { get; set; }

    /// <summary>The agent's name, for display and selectors. The default is its ID. It needs the operator role in the whole namespace.</summary>
    public string? Name { get; set; }

    /// <summary>The agent's group, which <c>group=NAME</c> selects. It needs the operator role in the whole namespace.</summary>
    public string? Group { get; set; }

    /// <summary>The queues that the agent serves (<c>ORRERY_AGENT_QUEUES</c>, separated by commas). The default is <c>default</c>.</summary>
    public string[] Queues { get; set; } = [];

    /// <summary>How many jobs the agent runs concurrently (<c>ORRERY_AGENT_SLOTS</c>). The default is one per CPU.</summary>
    public int? Slots { get; set; }

    /// <summary>
    /// The agent's labels, which a job can select with <see cref="JobOptions.Requires"/>. They need the operator role
    /// in the whole namespace. Without it, set <see cref="AgentId"/>, and have an operator run <c>orrery agent label</c>.
    /// </summary>
    public Dictionary<string, string> Labels { get; } = [];

    /// <summary>
    /// Called if a handler ignores its token until its lease is about to expire. Its job may then start on
    /// another agent while it still runs. To prevent that, call <see cref="Environment.FailFast(string)"/> here.
    /// </summary>
    public Action<JobContext>? OnStuck { get; set; }

    internal void ApplyEnvironment()
    {
        Address ??= Variable("ADDR");
        Namespace ??= Variable("NAMESPACE");
        CaFile ??= Variable("CA_FILE");
        Insecure ??= Variable("INSECURE")?.ToLowerInvariant() is "1" or "t" or "true";
        EnqueueTimeout ??= Variable("ENQUEUE_TIMEOUT") is { } timeout ? ParseTimeout(timeout) : null;
        if (string.IsNullOrEmpty(Token) && string.IsNullOrEmpty(TokenFile))
        {
            TokenFile = Variable("TOKEN_FILE");
            Token = Variable("TOKEN");
        }

        AgentId ??= Variable("AGENT_ID");
        Queues = Queues.Length > 0 ? Queues : SplitList(Variable("AGENT_QUEUES"));
        if (Slots is null && Variable("AGENT_SLOTS") is { } text)
        {
            Slots = int.TryParse(text, out var slots) && slots > 0
                ? slots
                : throw new FormatException($"ORRERY_AGENT_SLOTS is \"{text}\"; use a positive number.");
        }
    }

    internal static string[] SplitList(string? list) => list?.Split([',', ' '], StringSplitOptions.RemoveEmptyEntries) ?? [];

    internal static string? Variable(string name) =>
        Environment.GetEnvironmentVariable("ORRERY_" + name)?.Trim() is { Length: > 0 } value ? value : null;

    private static TimeSpan ParseTimeout(string text) =>
        Durations.Parse(text) ?? throw new FormatException($"ORRERY_ENQUEUE_TIMEOUT is \"{text}\"; use a duration such as 500ms or 10s.");
}
