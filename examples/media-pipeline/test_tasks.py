from tasks import publish, upload


def test_upload_survives_a_regional_outage(orrery_jobs):
    def fake_upload(film, region):
        if region == "eu":
            raise ConnectionError("the region is down")
        return f"{region}/{film}"

    orrery_jobs.children[upload] = fake_upload
    assert publish.enqueue("launch").wait() == "us/launch-3min.mp4"


def test_with_a_real_worker(orrery_worker):
    assert publish.enqueue("launch").wait(timeout=60).endswith(".example.com/launch-3min.mp4")
