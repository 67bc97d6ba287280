"""Write records, and show the partition and the offset of each.

Usage:

    minikafka serve  # in one terminal
    python tutorials/demos/producer.py  # in another one
"""

from minikafka import Producer
from minikafka.tutorials.support.demo_command import BOOTSTRAP, run
from minikafka.tutorials.support.demo_orders import ORDERS, TOPIC, create_topic


async def main() -> None:
    """Create the topic if necessary, and write twelve orders of three customers."""
    await create_topic()
    async with Producer(bootstrap_servers=BOOTSTRAP) as producer:
        for customer, order in ORDERS:
            # Records with the same key are stored in the same partition, in order.
            place = await producer.send_and_wait(TOPIC, order.encode(), key=customer.encode())
            print(f"{order} of {customer}: partition {place.partition}, offset {place.offset}")


run(main, __doc__)
