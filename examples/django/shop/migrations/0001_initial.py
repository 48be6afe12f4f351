from django.db import migrations, models


class Migration(migrations.Migration):
    initial = True
    operations = [
        migrations.CreateModel(
            "Order",
            [
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("email", models.EmailField()),
                ("total", models.DecimalField(max_digits=8, decimal_places=2)),
                ("receipt", models.TextField(default="")),
            ],
        )
    ]
