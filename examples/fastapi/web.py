import orrery
from fastapi import FastAPI, HTTPException

from tasks import Invoice, Line, build_invoice

api = FastAPI()


@api.post("/invoices", status_code=202)
async def create_invoice(lines: list[Line]) -> dict[str, int]:
    job = await build_invoice.enqueue_async(lines)
    return {"id": job.id}


@api.get("/invoices/{id}")
async def get_invoice(id: int) -> Invoice:
    try:
        return await build_invoice.handle(id).wait_async(timeout=60)
    except orrery.NotFound:
        raise HTTPException(404, "no such invoice") from None
    except orrery.JobFailed as failure:
        raise HTTPException(422, failure.message) from None
    except TimeoutError:
        raise HTTPException(504, "the invoice is not ready yet") from None
