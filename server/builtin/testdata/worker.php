<?php
// A worker that misbehaves on request, and recycles itself after three jobs.
function send($message) { echo getenv('ORRERY_MESSAGE_PREFIX'), json_encode($message), "\n"; }

ini_set('display_errors', 'stderr');
send(['types' => ['print', 'crash', 'garbage']]);
for ($i = 0; $i < 3; $i++) {
    $job = json_decode(fgets(STDIN))->job;
    if ($job->type == 'crash') throw new Exception('out of luck');
    $env = array_filter(getenv(), fn($name) => str_starts_with($name, 'ORRERY_'), ARRAY_FILTER_USE_KEY);
    var_dump($env);
    print_r($env);
    echo json_encode(['error' => 'only a log line']), "\n\xff job $job->payload";
    fwrite(STDERR, "job $job->payload\n");
    send(['id' => $job->id, 'result' => $job->type == 'garbage' ? NAN : getmypid()]);
}
