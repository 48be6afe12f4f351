import orrery

app = orrery.App()


@app.task
def square(n: int) -> int:
    return n * n


@app.task
def squares(numbers: list[int]) -> list[int]:
    return squares.current_job().map("square", [square.submission(n) for n in numbers])


def test_fixture_runs_a_job_with_children(orrery_worker: object) -> None:
    assert squares.enqueue([1, 2, 3]).wait(60) == [1, 4, 9]
