namespace Orrery;

/// <summary>Copies everything that is logged on behalf of a handler to its job's log.</summary>
[ProviderAlias("Orrery")]
internal sealed class JobLoggerProvider : ILoggerProvider, ILogger
{
    /// <summary>The attempt that the calling code belongs to. It follows the handler across awaits.</summary>
    public static readonly AsyncLocal<JobContext?> CurrentJob = new();

    public ILogger CreateLogger(string categoryName) => this;

    public bool IsEnabled(LogLevel logLevel) => logLevel != LogLevel.None && CurrentJob.Value is not null;

    public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter) =>
        CurrentJob.Value?.Log(formatter(state, exception) + (exception is null ? "" : $"\n{exception}"), logLevel);

    public IDisposable? BeginScope<TState>(TState state) where TState : notnull => null;

    public void Dispose() { }
}
