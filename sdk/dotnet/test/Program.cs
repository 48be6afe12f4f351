// The tests of the .NET SDK, and the agents that they start. scripts/sdk-dotnet.sh runs them.
switch (args)
{
    case ["conformance"]:
        ConformanceAgent.Run();
        break;
    case ["worker", .. var settings]:
        Worker.Run(settings);
        break;
    case ["cluster", var directory, var examples]:
        using (var cluster = new Cluster(directory))
        {
            Environment.ExitCode = await new ClusterTests(cluster, examples).RunAll() ? 0 : 1;
        }

        break;
    default:
        throw new ArgumentException("Run scripts/sdk-dotnet.sh.");
}
