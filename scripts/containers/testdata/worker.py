import orrery

app = orrery.App()


@app.task(name="python")
def run() -> str:
    return "done"
