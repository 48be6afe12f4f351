"""Publishes a video. The tasks only compute file names; real ones would call ffmpeg and an object store."""

from dataclasses import dataclass

import orrery

app = orrery.App()


@dataclass
class Segment:
    video: str
    start: int  # seconds


@app.task(version="1", pin=True)
def publish(video: str) -> str:
    job = publish.current_job()
    segments = job.invoke("split", split.submission(video))
    parts = job.map("encode", [encode.submission(segment) for segment in segments], timeout=3600)
    film = job.invoke("join", join.submission(video, parts))
    link = job.race("upload", [upload.submission(film, region) for region in ("eu", "us")]).value
    job.detach("notify", notify.submission(link))
    return link


@app.task
def split(video: str) -> list[Segment]:
    return [Segment(video, start) for start in range(0, 180, 60)]


@app.task(queue="encoders", timeout=600, max_attempts=3)
def encode(segment: Segment) -> str:
    return f"{segment.video}-{segment.start}.ts"


@app.task
def join(video: str, parts: list[str]) -> str:
    return f"{video}-{len(parts)}min.mp4"


@app.task
def upload(film: str, region: str) -> str:
    return f"https://{region}.example.com/{film}"


@app.task
def notify(link: str) -> None:
    print("published", link)
