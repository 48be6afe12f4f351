using System.Text.RegularExpressions;

namespace Orrery;

/// <summary>Explains what the agent's token did not allow it to claim: labels, a group or a name.</summary>
internal static class Grants
{
    private const string GrantOperator = "grant the operator role in the whole namespace with `orrery identity grant IDENTITY operator`";

    /// <summary>Returns the error's message. The node suggests enrolling, which this package does not support, so that hint is replaced.</summary>
    public static string? Explain(NodeError error)
    {
        var denial = Regex.Match(error.Message ?? "", "^.*? was not granted the (label|group) \".*?\"");
        return denial.Groups[1].Value switch
        {
            "label" => $"{denial.Value}; remove it from Labels, set AgentId and run `orrery agent label ID KEY=VALUE`, or {GrantOperator}",
            "group" => $"{denial.Value}; remove Group and select by a label from `orrery agent label`, or {GrantOperator}",
            _ => error.Message,
        };
    }

    /// <summary>The node replaces a name that is not granted, and does not report that to the agent.</summary>
    public static async Task CheckNameAsync(Endpoints endpoints, string agentId, string name, ILogger logger)
    {
        bool isReplaced;
        try
        {
            var request = new Request(HttpMethod.Get, "v1/agents/" + Uri.EscapeDataString(agentId), TimeSpan.FromSeconds(30));
            var agent = await new Requester(endpoints).SendAsync(request, CancellationToken.None);
            isReplaced = agent.Json.TryGetProperty("name", out var stored) && stored.GetString() != name;
        }
        catch (OrreryException e)
        {
            isReplaced = e.Status == 403; // An operator can read agents.
        }

        if (isReplaced)
        {
            logger.LogWarning("The option Name has no effect, so the agent is named {AgentId}; remove it, or " + GrantOperator, agentId);
        }
    }
}
