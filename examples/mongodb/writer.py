"""Creates the replica set. Then it writes five documents a second (write), or compares its log with the database (verify)."""

import sys, time, pymongo

hosts = [f"{pod}.mongo.shop.svc.clusterset.local:27017" for pod in ("mongo-0.west", "mongo-0.east", "mongo-1.east")]
with pymongo.MongoClient(hosts[0], directConnection=True) as first:
    if "setName" not in first.admin.command("hello"):
        members = [{"_id": i, "host": host, "priority": 1 if i else 2} for i, host in enumerate(hosts)]
        first.admin.command("replSetInitiate", {"_id": "shop", "members": members})

client = pymongo.MongoClient(hosts, replicaSet="shop", w="majority", socketTimeoutMS=10000, connectTimeoutMS=5000)
if sys.argv[1] == "verify":
    written = {line.split()[1] for line in sys.stdin if line.startswith("acknowledged")}
    lost = written - {str(order["_id"]) for order in client.shop.orders.find()}
    print(len(written), "acknowledged,", len(lost), "lost")
while sys.argv[1] == "write":
    try:
        print("acknowledged", client.shop.orders.insert_one({}).inserted_id, "by", client.primary, flush=True)
    except pymongo.errors.PyMongoError as error:
        print("failed:", error, flush=True)
    time.sleep(0.2)
