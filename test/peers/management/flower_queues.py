"""Prints the queues that Flower's broker page would show."""
import asyncio
import json
import sys

from flower.utils.broker import Broker


async def main(broker_url, api_url, *names):
    print(json.dumps(await Broker(broker_url, http_api=api_url).queues(names)))


asyncio.run(main(*sys.argv[1:]))
