using Microsoft.AspNetCore.Hosting.Server;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;

namespace Orrery;

/// <summary>Runs the agent for the lifetime of the host, and fits its shutdown into the host's ShutdownTimeout.</summary>
internal sealed class AgentService(
    IOptions<OrreryOptions> options, IOptions<HostOptions> host, IHostApplicationLifetime lifetime, IServiceProviderIsService services,
    Endpoints endpoints, HandlerRunner runner, AgentGauges gauges, ILogger<AgentService> logger) : IHostedService
{
    private const int TickMs = 50;

    private readonly Session session = new(options.Value, runner, gauges);
    private readonly TaskCompletionSource stopped = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile bool hasStarted, isStopRequested;

    private bool IsHostStopping => isStopRequested || lifetime.ApplicationStopping.IsCancellationRequested;

    private bool ServesHttp => services.IsService(typeof(IServer));

    public Task StartAsync(CancellationToken cancellationToken)
    {
        // Handlers may depend on other hosted services, such as one that migrates a database.
        lifetime.ApplicationStarted.Register(() =>
        {
            hasStarted = true;
            Threads.Start("Orrery agent", Run);
        });
        return Task.CompletedTask;
    }

    public Task StopAsync(CancellationToken cancellationToken)
    {
        isStopRequested = true;
        return hasStarted ? stopped.Task : Task.CompletedTask; // Run keeps the host's deadline itself.
    }

    private void Run()
    {
        var connector = new Connector(session, endpoints, logger);
        var reader = Threads.Start("Orrery reader", connector.Run);
        Threads.Start("Orrery watchdog", connector.Watch);
        if (options.Value.Name is { Length: > 0 } name)
        {
            _ = connector.FirstWelcome.ContinueWith(_ => Grants.CheckNameAsync(endpoints, session.AgentId, name, logger));
        }

        // Do not wait for StopAsync. The host stops its services in turn, and they share one timeout.
        // The session also drains when an operator shuts the agent down.
        TickUntil(() => IsHostStopping || session.IsDrained || connector.FatalError is not null);
        var consequence = ServesHttp ? "this application runs no jobs until you restart it" : "the application is stopping";
        if (connector.FatalError is { } error)
        {
            logger.LogCritical("The cluster rejected the agent, so {Consequence}: {Problem} ({Code})", consequence, Grants.Explain(error), error.Code);
        }
        else if (!IsHostStopping)
        {
            logger.LogWarning("The cluster drained agent {AgentId}, so {Consequence}", session.AgentId, consequence);
        }

        Drain();
        connector.Stop();
        session.Leave();
        reader.Join(500); // The node closes the connection when it has read the bye.
        connector.Disconnect();

        if (!ServesHttp)
        {
            Environment.ExitCode = connector.FatalError is null ? Environment.ExitCode : 1;
            lifetime.StopApplication();
        }

        stopped.SetResult();

        // A host that keeps running may still have handlers that ignore their tokens.
        TickUntil(() => IsHostStopping || !session.HasRunningHandlers);
    }

    private void Drain()
    {
        // Reserve the end of the timeout for handlers to react to their tokens, and for the bye.
        var timeout = host.Value.ShutdownTimeout;
        var timeoutMs = timeout == Timeout.InfiniteTimeSpan ? int.MaxValue : (long)timeout.TotalMilliseconds;
        var reserveMs = Math.Min(5_000, timeoutMs / 2);
        var deadline = Lease.Now + timeoutMs;

        session.Drain();
        TickUntil(() => session.IsDrained || Lease.Now >= deadline - reserveMs);

        session.InterruptHandlers();
        TickUntil(() => session.IsDrained || Lease.Now >= deadline - reserveMs / 5);
        if (session.HasRunningHandlers)
        {
            logger.LogError("Handlers ignored their cancellation tokens and are still running; their jobs resume when their leases expire");
        }
    }

    private void TickUntil(Func<bool> isDone)
    {
        for (; !isDone(); Thread.Sleep(TickMs))
        {
            foreach (var attempt in session.Tick())
            {
                Threads.Start("Orrery stuck handler", () =>
                {
                    logger.LogError("Job {JobId} is still running after its lease, and may overlap its retry", attempt.Id.Job);
                    options.Value.OnStuck?.Invoke(attempt.Context);
                });
            }

            // A logger may block, and this thread sends the heartbeats.
            foreach (var attempt in session.TakeSlowToStop())
            {
                Threads.Start("Orrery slow handler", () => logger.LogWarning(
                    "The handler of job {JobId} ({JobType}) is still running 5s after its {Cause}; pass its token to the calls that it makes",
                    attempt.Id.Job, attempt.Dispatch.Type, attempt.HasTimedOut ? "timeout" : "cancellation"));
            }
        }
    }
}
