import pytest

import orrery


def test_agent_rejects_a_string_of_queues() -> None:
    with pytest.raises(ValueError, match=r"queues=\['mail'\]"):
        orrery.Agent(queues="mail")


def test_app_rejects_a_string_of_queues() -> None:
    with pytest.raises(ValueError, match=r"'queues': \['mail'\]"):
        orrery.App(agent_options={"queues": "mail"})
